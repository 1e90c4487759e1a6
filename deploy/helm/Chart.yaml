apiVersion: v2
name: mw
description: A distributed task queue for commands and functions, with three servers and pools of workers
home: https://github.com/mwqueue/mw
version: 1.5.0
appVersion: 1.5.0
