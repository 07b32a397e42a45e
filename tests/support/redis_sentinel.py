"""A primary, its replica and a Sentinel that watches them."""

from rig import Process, until
from rig.redis_server import PROGRAM, RedisServer


class SentinelGroup:
    """Starts a primary, a replica and a Sentinel on three ports from `port` on. The service is called "main"."""

    def __init__(self, stack, port, folder):
        def server(number, *arguments):
            (folder / str(number)).mkdir()
            made = RedisServer(port + number, folder / str(number), "--repl-diskless-sync-delay", "0", *arguments)
            stack.callback(made.kill)
            return made

        self.primary = server(0)
        self.replica = server(1, "--replicaof", "127.0.0.1", str(port))
        until(lambda: b"master_link_status:up" in self.replica("INFO"))
        self.sentinel = Sentinel(
            port + 2,
            folder,
            f"sentinel monitor main 127.0.0.1 {port} 1",
            "sentinel down-after-milliseconds main 2000",
            "sentinel failover-timeout main 5000",
        )
        stack.callback(self.sentinel.kill)
        until(lambda: any(b"ok" in replica for replica in self.sentinel("SENTINEL", "REPLICAS", "main")))
        self.url = f"redis+sentinel://127.0.0.1:{port + 2}/main"


class Sentinel(RedisServer):
    """A Redis Sentinel process. Its arguments are the lines of its configuration."""

    def start(self):
        config, log = self.folder / f"sentinel-{self.port}.conf", self.folder / f"sentinel-{self.port}.log"
        config.write_text(
            "\n".join([f"port {self.port}", "bind 127.0.0.1", f'dir "{self.folder}"', *self.arguments, ""])
        )
        log.unlink(missing_ok=True)
        self.process = Process([PROGRAM, config, "--sentinel"], log=log)
        self.process.await_log("Sentinel ID")
