import mwqueue as mw


@mw.task
def echo(n):
    return n
