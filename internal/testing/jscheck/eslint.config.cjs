const {rules} = require('@eslint/js').configs.recommended;

module.exports = [{
  rules: {
    ...rules,
    'no-undef': 'off', // tsc reports undefined names, and has the list of the browser's globals.
    'no-var': 'error',
    'prefer-const': ['error', {destructuring: 'all'}],
    'eqeqeq': ['error', 'smart'],
    'max-len': ['error', 140],
  },
}];
