// Keys, files, JSON over HTTPS, and a loop. Your program probably has its own.
import { once } from 'node:events'
import { closeSync, fsyncSync, openSync, renameSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { dirname } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ConnectionOptions } from 'node:tls'
import { type Certificate, createCsr, parseCertificateChain, renewalDelay } from 'leastwise/identity'
import { createNodeKey, exportPrivateKey } from 'leastwise/identity/node'

/** The server refuses this node for good. */
export class Evicted extends Error {}

export async function createKeyAndCsr(): Promise<{ privateKey: string; csr: string }> {
  const key = createNodeKey()
  return { privateKey: exportPrivateKey(key, 'pem'), csr: (await createCsr(key)).pem }
}

/** During a rotation, a chain has a second certificate. */
export function leafOf(chain: string): Certificate {
  const [leaf] = parseCertificateChain(chain)
  if (leaf === undefined) throw new Error('the chain is empty')
  return leaf
}

/** The time is random, so call this once for each certificate. */
export const renewalTimeOf = (chain: string): number =>
  Date.now() + renewalDelay(leafOf(chain), Date.now(), Math.random())

/** Replaces a file atomically and durably. */
export function saveFile(path: string, content: string | Uint8Array): void {
  writeFileSync(`${path}.new`, content, { mode: 0o600, flush: true })
  renameSync(`${path}.new`, path)
  const directory = openSync(dirname(path), 'r')
  try {
    fsyncSync(directory)
  } finally {
    closeSync(directory)
  }
}

export async function readBody(message: IncomingMessage, maxLength: number): Promise<string> {
  let body = ''
  for await (const chunk of message.setEncoding('utf8')) {
    body += chunk
    if (body.length > maxLength) throw new Error('the body is too large')
  }
  return body
}

/** If the server refuses the request, its error code is the `cause` of the error. */
export async function post(url: string, tls: ConnectionOptions, body: object = {}): Promise<string> {
  // This limits a silence. A limit on the whole request would end each large response on a slow link.
  const sent = request(url, { ...tls, method: 'POST', agent: false, timeout: 30_000 })
  sent.on('timeout', () => sent.destroy(new Error('the server does not answer')))
  // An error after the headers also ends the response, and `readBody` reports it.
  sent.on('error', () => sent.destroy()).end(JSON.stringify(body))
  const [response] = await once(sent, 'response')
  const text = await readBody(response, 16 * 1024 * 1024)
  if (response.statusCode === 410) throw new Evicted('the node is evicted or expired')
  if (response.statusCode !== 200) throw new Error(`the server has refused the request: ${text}`, { cause: text })
  return text
}

/** Repeats `work`, also after a failure. The result stops the loop. */
export function repeat(pauseMs: number, work: () => Promise<void>): () => Promise<void> {
  const stop = new AbortController()
  async function loop(): Promise<void> {
    while (await sleep(pauseMs, true, { signal: stop.signal }).catch(() => false)) await work().catch(console.error)
  }
  const ended = loop()
  return async () => {
    stop.abort()
    await ended
  }
}
