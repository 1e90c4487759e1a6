# The configuration of "make docs". hooks.py reads the navigation from docs/README.md.
site_name: mw
site_description: A distributed task queue in one static binary
docs_dir: ..
site_dir: ../../site
exclude_docs: |
  /site/*
  !/site/extra.css
not_in_nav: /operations/upgrades/* # operations/upgrading.md lists them
extra_css: [site/extra.css]
hooks: [hooks.py]
extra:
  source_url: https://github.com/mwqueue/mw/blob/main/ # for links to files that are not pages

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false
  features: [navigation.tabs, navigation.sections, navigation.footer, search.highlight, content.code.copy]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
    - media: "(prefers-color-scheme: dark)"
      scheme: slate

markdown_extensions:
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # the same anchors as on GitHub
  - pymdownx.highlight
  - pymdownx.superfences:
      custom_fences:
        - name: mermaid
          class: mermaid
          format: !!python/name:pymdownx.superfences.fence_code_format
