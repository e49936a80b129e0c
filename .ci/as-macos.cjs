// `.ci/machine macos` loads this into each Node process, which then reports macOS and finds no tmpfs.
const fs = require('node:fs')
const { syncBuiltinESMExports } = require('node:module')

const APFS = 26
// These choose their native code by the platform.
const isBuildTool = /\/(npm|npm-cli\.js|tsc|vitest(\.mjs)?|tools\/[\w-]+\.mjs)$/.test(process.argv[1] ?? '')

if (!isBuildTool) {
  const { existsSync, statfsSync } = fs
  Object.defineProperty(process, 'platform', { value: 'darwin' })
  fs.existsSync = (path) => !['/dev/full', '/dev/shm', '/proc'].includes(path) && existsSync(path)
  fs.statfsSync = (...given) => ({ ...statfsSync(...given), type: APFS })
  syncBuiltinESMExports()
}
