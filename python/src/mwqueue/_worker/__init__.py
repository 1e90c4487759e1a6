"""The worker: a supervisor that speaks the remote worker protocol, and children that run the functions.

The supervisor never imports or runs users' code, so no task can delay its heartbeats or crash it.
"""
