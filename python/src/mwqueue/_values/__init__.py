"""The encoding of arguments, results and exceptions.

`tags` encodes and decodes the values of Python programs: the sender records each type, and the receiver restores it.
`codec` is plain JSON, for other languages. `released` reads and matches what earlier releases have stored.
"""
