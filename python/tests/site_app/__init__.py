"""A Django project with one app."""
