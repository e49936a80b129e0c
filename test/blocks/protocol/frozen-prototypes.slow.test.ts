import { execFile } from 'node:child_process'
import { createServer } from 'node:https'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'
import { listen } from '../machine/support.ts'
import { DOWN, openServer } from './support.ts'

const WORKER = `
import { memoryStore, openIdentity } from 'leastwise/identity/node'
const { url, silent, endless, down, token, directory } = JSON.parse(process.argv[1])
for (const kind of [Object, Function, Array, Error, TypeError, Promise]) Object.freeze(kind.prototype)

for (const url of [silent, down, endless]) {
  const stop = new AbortController()
  if (url === silent) setTimeout(() => stop.abort(new Error('stopped')), 300)
  else process.once('warning', (warning) => stop.abort(warning))
  await openIdentity({ store: memoryStore(), url, token, signal: stop.signal }).catch((error) => console.log(error.message))
}
const worker = await openIdentity({ directory: directory + '/.next', url, token })
await worker.renewNow()
console.log('renewed')
await worker.close()
`

it('a worker that has frozen the built-in prototypes aborts, warns, joins, renews and closes', async () => {
  const { me, url, newToken } = await openServer()
  const silent = await listen(createServer(me.serverOptions()))
  const endless = await listen(
    createServer(me.serverOptions(), (_request, response) => void response.write(Buffer.alloc(1 << 20))),
  )
  const given = JSON.stringify({ url, silent, endless, down: DOWN, token: await newToken(), directory: tempDir() })
  const flags = ['--input-type=module', '--eval', WORKER, given]
  const { stdout, stderr } = await promisify(execFile)(process.execPath, flags, { cwd: import.meta.dirname })
  expect(stdout).toMatch(/^stopped\n.*ECONNREFUSED.*\n.*its response has over.*\nrenewed\n$/)
  expect(stderr).toMatch(/Warning: .* lies in \.next/)
})
