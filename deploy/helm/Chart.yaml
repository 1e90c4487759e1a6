apiVersion: v2
name: mw
description: A distributed task queue for commands and functions, with three servers and pools of workers
type: application
keywords: [task-queue, jobs, workflows, cron]
sources: [https://github.com/mwqueue/mw]
home: https://github.com/mwqueue/mw
version: 1.7.0-dev
appVersion: 1.7.0-dev
