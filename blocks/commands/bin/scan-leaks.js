#!/usr/bin/env node
// The command's doorstep: plain JavaScript, so that npm can link it before anything is built.
import { closeSync, existsSync, fstatSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

// Node opens its debugger at this signal, and by an option in the environment, to every user of the machine.
process.on('SIGUSR1', () => undefined)
if (process.features.inspector && !process.execArgv.some((word) => /^--inspect(-brk|-wait)?(=|$)/.test(word)))
  process.getBuiltinModule('node:inspector').close()

// At its exit, Node would undo a pager's changes to the modes of the terminal. It skips a closed descriptor.
function closeTerminals() {
  for (const fd of [0, 1, 2]) if (fstatSync(fd).isCharacterDevice()) closeSync(fd)
}
process.once('exit', closeTerminals)
// Node prints an uncaught error after the listeners of `exit`.
process.once('uncaughtExceptionMonitor', () => process.off('exit', closeTerminals))

const built = new URL('../../../dist/commands/scan-leaks.js', import.meta.url)
if (existsSync(fileURLToPath(built))) {
  const { runLeakCommand } = await import(built.href)
  // The reader may close the pipe early. The search then ends, and its exit code still says what was found.
  const gone = new AbortController()
  process.stdout.on('error', () => gone.abort())
  process.stderr.on('error', () => undefined)
  const output = {
    out: (text) => process.stdout.write(text),
    err: (text) => process.stderr.write(text),
  }
  process.exitCode = await runLeakCommand(process.argv.slice(2), output, { signal: gone.signal })
} else {
  process.stderr.write('leastwise-scan-leaks is not built yet; run: npm run build\n')
  process.exitCode = 2
}
