// Writes dist/server.mjs and dist/agent.mjs. The page needs no build: the server sends the files of `public` as they are.
import { build } from 'esbuild'

const forNode = { bundle: true, platform: 'node', format: 'esm', target: 'node26' }

await build({ ...forNode, entryPoints: ['server/main.ts'], outfile: 'dist/server.mjs', packages: 'external' })

// The agent contains its libraries, so a machine needs only Node. The library ws calls `require`.
const defineRequire = "const require = process.getBuiltinModule('node:module').createRequire(import.meta.url);"
await build({ ...forNode, entryPoints: ['agent/main.ts'], outfile: 'dist/agent.mjs', banner: { js: defineRequire } })
