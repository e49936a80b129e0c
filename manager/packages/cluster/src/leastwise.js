#!/usr/bin/env node
// Starts `leastwise`. It is plain JavaScript, so that npm can link it before anything is built.

// An import of `node:fs` would also load its promises and streams.
const { existsSync } = process.getBuiltinModule('node:fs')

const built = new URL('../../../../dist/cluster/start.js', import.meta.url)
if (existsSync(built)) {
  const { start } = await import(built.href)
  await start()
} else {
  process.stderr.write('leastwise is not built yet; run: npm run build\n')
  process.exitCode = 2
}
