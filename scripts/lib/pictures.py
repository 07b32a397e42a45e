"""The part of scripts/dashboard.sh that starts the workers, looks at the page in Chromium, and takes the pictures."""

import argparse
import os
import shutil
import signal
import sys
import tempfile
import threading
import time
from contextlib import ExitStack, closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from playwright.sync_api import Page, sync_playwright

from rig import Ports, Process, new_fleet, try_fetch, until

SHOP = Path(__file__).with_name("shop.py")
WORKERS = 6
WIDE = {"viewport": {"width": 1200, "height": 900}}
PHONE = {"viewport": {"width": 390, "height": 844}, "device_scale_factor": 2, "is_mobile": True, "has_touch": True}


class Stock(BaseHTTPRequestHandler):
    """The shop's upstream, which answers each request after 60 ms."""

    def do_GET(self) -> None:
        time.sleep(0.06)
        self.send_response(200)
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"12")

    def log_message(self, format: str, *arguments: object) -> None:
        pass


def start_stock(stack: ExitStack) -> str:
    """Start the shop's upstream, and return its origin."""
    server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Stock))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    stack.callback(server.shutdown)
    return f"http://127.0.0.1:{server.server_port}"


def start(stack: ExitStack, visits: float, *more: str) -> tuple[list[Process], str]:
    """The workers, and the address of the first one's page."""
    base = stack.enter_context(closing(Ports())).base
    state = stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True))
    env = os.environ | new_fleet(base + WORKERS, PEER_STATE_DIR=state)
    workers = [stack.enter_context(Process([sys.executable, SHOP, base + i, "--visits", visits, *more], env))
               for i in range(WORKERS)]
    until(lambda: try_fetch(base, "/fleet/"), what="the workers do not answer")
    return workers, f"http://127.0.0.1:{base}/fleet/"


def take(page: Page, file: Path, whole: bool = True) -> None:
    page.screenshot(path=file, full_page=whole)
    print(file.name, flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--minutes", type=float, default=5)
    parser.add_argument("--visits", type=float, default=10, help="a second, of each worker")
    options = parser.parse_args()
    errors: list[str] = []
    with ExitStack() as stack:
        workers, url = start(stack, options.visits, "--bad-key", "--stock", start_stock(stack))
        time.sleep(60 * options.minutes)
        chromium = stack.enter_context(sync_playwright()).chromium
        browser = chromium.launch(executable_path=shutil.which("chromium"))
        stack.callback(browser.close)

        def open_page(**look: object) -> Page:
            page = browser.new_context(**look).new_page()       # type: ignore[arg-type]
            page.on("console", lambda message: errors.append(message.text))
            page.on("pageerror", lambda error: errors.append(str(error)))
            page.goto(url)
            page.locator("#workers tbody tr").nth(WORKERS - 1).wait_for()
            page.wait_for_timeout(3000)
            return page

        phone = open_page(**PHONE)
        phone.locator("#usage").evaluate("section => section.scrollIntoView({block: 'start'})")
        take(phone, options.folder / "dashboard-phone.png", whole=False)
        light = open_page(**WIDE)
        light.get_by_label("Where is a key?").fill("shop.product 1")
        light.keyboard.press("Enter")
        light.locator("#found p").first.wait_for()
        light.get_by_label("Where is a key?").blur()
        take(light, options.folder / "dashboard-light.png")
        light.locator("#usage").screenshot(path=options.folder / "dashboard-misses.png")        # for the README

        # The dark one shows what happens if a worker dies.
        dark = open_page(**WIDE, color_scheme="dark")
        dark.locator("#functions tbody button").first.click()
        process = workers[3]
        process.send_signal(signal.SIGKILL)
        began = time.monotonic()
        dark.locator("#workers tr", has_text=str(process.pid)).get_by_text("died").wait_for()
        print(f"a killed worker is shown as dead after {time.monotonic() - began:.2f} s", flush=True)
        dark.wait_for_timeout(3000)
        take(dark, options.folder / "dashboard-dark.png")
    if errors:
        raise SystemExit("errors in the console: " + "\n".join(errors))


if __name__ == "__main__":
    main()
