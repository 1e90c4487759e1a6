# Phony targets, one of which only groups the others. The equivalent Makefile, for make -j -k:
#
#   CHECK = grep -q
#   .PHONY: check spelling links
#   check: spelling links
#   spelling:
#   	echo 'seperate' | $(CHECK) separate
#   links:
#   	echo 'https://example.org' | $(CHECK) ^https
defaults:
  env: {CHECK: grep -q}
tasks:
  spelling: echo 'seperate' | $CHECK separate
  links: echo 'https://example.org' | $CHECK ^https
  check:
    run: "true"
    after: [spelling, links]
