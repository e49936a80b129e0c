// parallel-callers.mjs URL: eight callers of `examples/services`, of which each second request is slow. No request is
// repeated. At SIGTERM, it finishes the open requests, and prints its counts as JSON.
import { once } from 'node:events'
import { get } from 'node:http'
import { text } from 'node:stream/consumers'

const CALLERS = 8
const [url] = process.argv.slice(2)
const answersByVersion = {}
const failures = []

let isStopping = false
process.once('SIGTERM', () => (isStopping = true))

async function call(path) {
  const [response] = await once(get(url + path, { signal: AbortSignal.timeout(30_000) }), 'response')
  const body = await text(response)
  if (response.statusCode !== 200 || !body.includes('"cents":4200')) throw new Error(`${response.statusCode} ${body}`)
  const { version } = JSON.parse(body)
  answersByVersion[version] = (answersByVersion[version] ?? 0) + 1
}

async function keepCalling(caller) {
  // Callers that begin at different times keep a request open at each moment.
  await new Promise((resolve) => setTimeout(resolve, caller * 190))
  while (!isStopping)
    for (const path of ['/report', '/invoices'])
      await call(path).catch(({ message }) => failures.push(`${new Date().toISOString()} ${path}: ${message}`))
}

await Promise.all(Array.from({ length: CALLERS }, (_, caller) => keepCalling(caller)))
console.log(JSON.stringify({ answersByVersion, failures: failures.slice(0, 20) }))
