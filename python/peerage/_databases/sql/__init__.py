"""Reads SQL without parsing it. No other module looks at the text of a statement.

Strings and comments may name tables, but contain no verbs. A word that is wrongly taken for a table costs a miss, and
never causes a wrong answer. All functions take linear time.

The argument `database` names the dialect, as `Driver.database` does. Without it, the answer holds for all dialects, and
is more cautious where they read a text differently.
"""
