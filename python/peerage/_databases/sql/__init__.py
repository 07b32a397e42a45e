"""Reads SQL without parsing it. No other module looks at the text of a statement.

Code that runs for each statement asks the record of facts.py, and not the functions of the other modules.

A word in a string or comment may count as the name of a table, but never as a verb such as UPDATE. A word that is
wrongly taken for a table only costs a cache miss, and never causes a wrong answer. All functions take linear time.

The argument `database` names the dialect, as `Driver.database` does. Without it, the answer holds for all dialects, and
is more cautious where they read a text differently.
"""
