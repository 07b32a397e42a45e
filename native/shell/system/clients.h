/* Tells from its sockets whether the application serves a client at this moment. */
#ifndef PEERAGE_SHELL_SYSTEM_CLIENTS_H
#define PEERAGE_SHELL_SYSTEM_CLIENTS_H

enum clients_state { CLIENTS_NO_LISTENER, CLIENTS_NONE, CLIENTS_CONNECTED };

/* Return whether this process listens on a socket, and has a connection to that socket open. The sockets of nodes don't
 * count. It looks only at the lowest descriptors, and changes none. Any thread may call it. */
enum clients_state clients_look(void);

#endif
