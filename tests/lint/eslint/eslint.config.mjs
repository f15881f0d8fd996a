import js from '@eslint/js';
import globals from 'globals';

export default [
  { ignores: ['internal/admin/console/static/lit/'] }, // a vendored library
  js.configs.recommended,
  { files: ['internal/admin/console/**'], languageOptions: { globals: globals.browser } },
  { ignores: ['internal/admin/console/**'], languageOptions: { globals: globals.node } },
  // The browser tests pass functions to the page.
  { files: ['tests/operation/console/**'], languageOptions: { globals: globals.browser } },
];
