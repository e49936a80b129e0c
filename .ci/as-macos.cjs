// `.ci/machine macos` loads this into each Node process, which then reports macOS and finds no tmpfs.
const fs = require('node:fs')
const { syncBuiltinESMExports } = require('node:module')

const APFS = 26
const ABSENT = ['/dev/full', '/dev/shm', '/proc']
// These choose their native code by the platform.
const isBuildTool = /\/(npm|npm-cli\.js|tsc|vitest(\.mjs)?|tools\/(setup|\w+\/[\w-]+)\.mjs)$/.test(
  process.argv[1] ?? '',
)

if (!isBuildTool) {
  const { statfsSync } = fs
  Object.defineProperty(process, 'platform', { value: 'darwin' })
  for (const name of ['existsSync', 'readdirSync']) {
    const call = fs[name]
    fs[name] = (path, ...rest) => call(ABSENT.includes(path) ? `/absent${path}` : path, ...rest)
  }
  fs.statfsSync = (...given) => ({ ...statfsSync(...given), type: APFS })
  syncBuiltinESMExports()
}
