// The build: `dist/` has stable file names, so that a rebuild changes only the lines that changed.
//
// The server replaces the relative addresses in `index.html` with addresses that contain a hash of the whole build.

import { fileURLToPath } from 'node:url';

import { svelte } from '@sveltejs/vite-plugin-svelte';
import { defineConfig } from 'vite';

import { licences } from './licences.ts';

const file = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

/** Libraries change rarely: each group has its own file. A group takes the imports of its modules, unless an earlier one has them. */
const groups = [
  { name: 'codemirror', test: /node_modules\/(@codemirror|@lezer|@marijn|crelt|style-mod|w3c-keyname)\// },
  { name: 'svelte', test: /node_modules\/(svelte|esm-env|clsx)\// },
  // The shared worker needs only these modules.
  { name: 'feed', test: /\/src\/hub\/(?!worker)/ },
  { name: 'parts', test: /\/src\/(api|parts)\// },
];

export default defineConfig({
  base: './',
  plugins: [svelte(), licences()],
  build: {
    target: ['chrome123', 'firefox128', 'safari17.5'],
    assetsDir: '',
    // The policy of the server allows no `data:` addresses for fonts.
    assetsInlineLimit: 0,
    cssCodeSplit: false,
    modulePreload: { polyfill: false },
    reportCompressedSize: false,
    chunkSizeWarningLimit: 1000,
    rolldownOptions: {
      input: { index: file('index.html'), hub: file('src/hub/worker.ts') },
      output: {
        entryFileNames: '[name].js',
        chunkFileNames: '[name].js',
        assetFileNames: '[name][extname]',
        codeSplitting: { groups },
      },
    },
  },
});
