"""The rules for transactions and edits hold with each database system, with async drivers, and under gevent."""

import pytest

WORKERS = [("django", ""), ("sqlalchemy", ""), ("async", ""), ("django", "gevent psycopg2"), ("sqlalchemy", "gevent")]


@pytest.mark.parametrize(
    ("library", "options", "kind"),
    [
        *((*worker, kind) for worker in WORKERS for kind in ("postgresql", "mariadb", "sqlite")),
        ("sqlalchemy", "gevent psycopg2 wait_callback", "postgresql"),
    ],
)
def test_the_rules_for_results_and_edits_hold(venue, library, options, kind):
    names = ["invalidation_bypasses_only_functions_that_query", "transaction_is_tracked_from_its_begin"]
    names += ["edit_of_a_hit_is_saved"] * (library != "django")
    if options:  # test_lock_rules.py runs these checks without gevent
        names += ["job_of_a_commit_gets_the_new_result", "write_in_autocommit_invalidates_only_afterwards"]
        names += ["lock_counts_only_while_its_transaction_is_open"] * (kind != "sqlite")
        names += ["write_that_only_the_database_knows_is_not_shared"] * (kind != "mariadb")
    [worker] = venue(library, kind, options).fleet(1)
    for name in names:
        worker("check", name)
