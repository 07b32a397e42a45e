"""A throttle is paused by durations with a comma, and by dates in rare forms of UTC."""
# release: 0.11.0

import peerage

for text in "1h, 30m", "1 hour, 30 minutes", "Wed, 21 Oct 2099 07:28:00 -0000 (UTC)", "21 Oct 2099 07.28.00":
    origin = peerage.throttle(text)
    origin.pause(text)
    print(text, round(origin.stats()["paused_seconds"] / 600))
