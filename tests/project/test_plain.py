"""tests/plain.txt names tests that exist."""

import parts


def test_every_listed_test_exists():
    """Otherwise a test that is renamed would leave the plain part unnoticed."""
    gone = [str(file) for file in parts.LISTED if not file.exists()]
    gone += [
        f"{file}::{name}"
        for file, names in parts.LISTED.items()
        if file.exists()
        for name in names
        if f"def {name.partition('[')[0]}(" not in file.read_text()
    ]
    assert not gone, "correct tests/plain.txt"
