# Files that are built from other files. The equivalent Makefile:
#
#   book.txt: one.txt two.txt
#   	cat $^ > $@
#   one.txt:
#   	echo 'Once upon a time' > $@
#   two.txt: one.txt
#   	sed 's/Once/Twice/' one.txt > $@
defaults:
  here: true
tasks:
  book.txt:
    run: cat one.txt two.txt > book.txt
    after: [one.txt, two.txt]
  one.txt: echo 'Once upon a time' > one.txt
  two.txt:
    run: sed 's/Once/Twice/' one.txt > two.txt
    after: one.txt
