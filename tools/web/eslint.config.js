import js from '@eslint/js';
import globals from 'globals';

export default [
  { ignores: ['**/static/lib/'] },
  js.configs.recommended,
  {
    languageOptions: { globals: globals.browser },
    rules: {
      eqeqeq: 'error',
      'prefer-const': 'error',
      'no-restricted-syntax': ['error', { selector: 'Identifier[name=/(inner|outer|adjacent)HTML/i]', message: 'Render data as text.' }],
    },
  },
  { files: ['test/**'], languageOptions: { globals: globals.node } },
];
