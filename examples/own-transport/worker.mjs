import { once } from 'node:events'
import { request } from 'node:https'
import { text } from 'node:stream/consumers'
import { memoryStore, openIdentity } from 'leastwise/identity/node'

const url = 'https://127.0.0.1:8443'

export async function post(path, body, options) {
  const sent = request(url + path, { ...options, method: 'POST' })
  sent.end(JSON.stringify(body))
  const [response] = await once(sent, 'response')
  sent.on('error', () => {}) // A later error also fails the reading.
  if (response.statusCode !== 200) throw new Error(await text(response))
  return await text(response)
}

export function openWorker(token) {
  return openIdentity({
    store: memoryStore(), // A real worker has a `directory`.
    token,
    trustBundle: `${url}/trust`,
    join: (csr, options) => post('/join', { csr, token }, options),
    renew: (csr, options) => post('/renew', { csr }, options),
  })
}

export async function fetchEvictions(worker) {
  const list = await post('/evictions', {}, worker.clientOptions())
  await worker.updateEvictions(list)
}
