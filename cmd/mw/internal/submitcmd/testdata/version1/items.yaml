name: items
tasks:
  list: ls > $MW_RESULT
  appended: {each-from: list, run: ./load, jobs: 2, max-fails: 1}
  variable: {each-from: list, run: 'echo "$MW_ITEM"; ./load'}
  index: {each-from: list, run: ./load $MW_INDEX}
  field: {each-from: list, run: 'cp {from} {to/}'}
  words: {each-from: list, run: [gzip, -9]}
  values: {each: [a, 1.10, b c], run: gzip}
  objects: {each: [{from: a, to: b}, {from: c, to: d}], run: 'cp "$MW_FIELD_from" "$MW_FIELD_to"'}
  lists: {each: [[a, b], [c, d]], run: [cp, '{1}', '{2}']}
  numbers: {array: 1-9:2%3, run: 'echo {} {#} {%}'}
  chosen: {array: [1, 5, 7-9], run: [echo]}
  chained: {array: 1-9:2, after-each: numbers, run: echo}
  calls: {each-from: list, handler: resize, run: {width: 100}}
