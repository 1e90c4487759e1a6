def echo(n):
    return n
