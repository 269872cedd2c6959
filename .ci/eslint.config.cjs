// For .ci/javascript. The scripts are classic ones. Their globals are those of a browser, and those that page.d.ts declares.
const { readFileSync } = require('node:fs');
const js = require('@eslint/js');
const { browser } = require('globals');

const declared = readFileSync(`${__dirname}/page.d.ts`, 'utf8').matchAll(/^declare (const|let|function) (\w+)/gm);
const page = Object.fromEntries([...declared].map(([, kind, name]) => [name, kind === 'let' ? 'writable' : 'readonly']));

module.exports = [js.configs.recommended, { languageOptions: { sourceType: 'script', globals: { ...browser, ...page } } }];
