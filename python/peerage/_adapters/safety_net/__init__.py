"""Infers what a call or page depends on where the application has not declared it. Released programs rely on that.

The inference is best effort and frozen: add no rule. Where a rule is wrong, or would run the application's code, the
call runs uncached instead. Only a call or page that needs this folder imports it. held.py implements the seam
`safety_net` of `_keys`, and page_context.py is the entry point for pages.
"""
