/* Sockets: their addresses, opening, binding, connecting. Each is non-blocking, CLOEXEC and kept
 * for fork (fork.h). */
#ifndef PEERAGE_SHELL_SYSTEM_SOCKETS_H
#define PEERAGE_SHELL_SYSTEM_SOCKETS_H

#include <sys/socket.h>
#include <sys/uio.h>

#include "core/base/address.h"

/* For a socket of this family (AF_INET or AF_INET6). Returns the length, or 0 if the family has no
 * such address. */
socklen_t sockets_from_addr(const struct addr *, int family, struct sockaddr_storage *out);
bool sockets_to_addr(const struct sockaddr_storage *, struct addr *out);

/* The family a socket bound to `listen` has. */
int sockets_family(const struct addr *listen);

/* Bind UDP and TCP to the first port that is free for both, of `range` ports from `port` on. Port
 * 0: any ephemeral port, with `range` attempts. Returns 0, ERR_FULL if there is none, or ERR_SYSTEM
 * (see errno). */
int sockets_bind_pair(const struct addr *listen, uint16_t port, unsigned range, int *udp, int *tcp,
                      uint16_t *bound);

/* Begin a TCP connection. -1: it failed at once. */
int sockets_connect(const struct addr *);
/* The result of the attempt: 0 connected, else an errno. */
int sockets_connect_result(int fd);
/* The round trip that TCP has measured. 0: a Unix socket, or not known. */
uint32_t sockets_round_trip_ms(int fd);
/* Return whether the other host has accepted this connection. */
bool sockets_is_connected(int fd);
/* Make its close a reset, so that the system keeps no data for a peer that does not read. */
void sockets_reset(int fd);
/* Accept a connection. A peer on a Unix socket has the zero address. -1 with errno. */
int sockets_accept(int listener, struct addr *peer);

/* A Unix socket for nodes of this host and user. It costs less than half as much as TCP. Its path
 * is /tmp/peerage-UID/NETWORK-ADDRESS: a folder that only this user can enter, the network
 * namespace, and the node's address. -1: it can't be made, and nodes use TCP. */
int sockets_listen_unix(const struct addr *known_as);
/* Call this before the listener is closed. */
void sockets_unlink_unix(const struct addr *known_as);
/* Is it certain that nobody listens at the node's Unix socket? */
bool sockets_lacks_unix(const struct addr *known_as);
/* Connect to the node's Unix socket. -1: there is none; use TCP. */
int sockets_connect_unix(const struct addr *known_as);

/* Return the id of the process at the other end of a Unix socket, in this process's PID namespace. 0: it is unknown. */
uint64_t sockets_peer_process(int fd);
/* Write like writev, and pass two descriptors with the first byte. Only on Linux; elsewhere it fails with ENOSYS. */
ssize_t sockets_send_descriptors(int fd, struct iovec *from, int count, const int passed[2]);
/* Read like readv. `passed` gets up to two descriptors that come with the bytes, kept for fork. Only on Linux, as above. */
ssize_t sockets_receive_descriptors(int fd, struct iovec *to, int count, int passed[2]);

/* The local address from which the system reaches `to`. False: there is no route. */
bool sockets_source_towards(const struct addr *to, struct addr *out);
/* The addresses of this host's interfaces, up to `room`. Returns how many. */
size_t sockets_own_hosts(struct addr *out, size_t room);

/* Differs between network namespaces. 0: it is unknown. */
unsigned long long sockets_network(void);

#endif
