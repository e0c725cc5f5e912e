/* SPDX-License-Identifier: MIT
 *
 * `npm run dev` serves pages as they are edited, and passes all else on to a dashboard's server. */
import { readFileSync, writeFileSync } from 'node:fs';
import { brotliCompressSync } from 'node:zlib';
import { defineConfig } from 'vite';

const target = process.env['KVS_DASHBOARD'] ?? 'http://127.0.0.1:9207';

export default defineConfig({
  plugins: [
    {
      /* The server sends such a file to browsers that accept it, and gzip to the others. */
      name: 'brotli',
      writeBundle({ dir }, files) {
        for (const name of Object.keys(files).filter((file) => /\.(js|css)$/.test(file))) {
          writeFileSync(`${dir}/${name}.br`, brotliCompressSync(readFileSync(`${dir}/${name}`)));
        }
      },
    },
  ],
  build: {
    target: 'es2022',
    assetsInlineLimit: 0, // the Content-Security-Policy allows no data: addresses
    modulePreload: { polyfill: false },
  },
  server: {
    port: 9217,
    strictPort: true,
    proxy: {
      '^/(session|v1|loadtests|mockdata|users|version|metrics|openapi\\.json)(/|$)': { target },
    },
  },
});
