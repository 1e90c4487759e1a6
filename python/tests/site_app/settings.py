SECRET_KEY = "test"
INSTALLED_APPS = ["site_app"]
TASKS = {
    "default": {"BACKEND": "mwqueue.django.Backend", "QUEUES": ["default", "mail", "unserved"]},
    "retrying": {"BACKEND": "mwqueue.django.Backend", "OPTIONS": {"retries": 1, "backoff": "1ms"}},
    "soft": {"BACKEND": "mwqueue.django.Backend", "OPTIONS": {"soft_timeout": 0.2}},
    "durable": {"BACKEND": "mwqueue.django.Backend", "OPTIONS": {"durable": True}},
}
