#!/usr/bin/env node
// The command's doorstep: plain JavaScript, so that npm can link it before anything is built.
import { once } from 'node:events'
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

const built = new URL('../../../dist/commands/log.js', import.meta.url)
// No secret is longer, and neither is what is kept in memory.
const MAX_INPUT_BYTES = 64 * 1024

async function input() {
  const parts = []
  let size = 0
  for await (const part of process.stdin) {
    size += part.length
    parts.push(part)
    if (size > MAX_INPUT_BYTES) break
  }
  return Buffer.concat(parts)
}

if (existsSync(fileURLToPath(built))) {
  const { runLogCommand } = await import(built.href)
  // The reader may close the pipe early. That needs no stack trace, but it is not a success either.
  process.stdout.on('error', () => process.exit(2))
  const world = {
    // While output is unread, as in a pager, no more of it is produced.
    out: async (text) => {
      if (!process.stdout.write(text)) await once(process.stdout, 'drain')
    },
    err: (text) => process.stderr.write(text),
    input,
  }
  process.exitCode = await runLogCommand(process.argv.slice(2), world, { signal: new AbortController().signal })
} else {
  process.stderr.write('leastwise-log is not built yet; run: npm run build\n')
  process.exitCode = 2
}
