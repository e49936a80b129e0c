import { createHash } from 'node:crypto'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { onTestFinished } from 'vitest'

export const sha256Of = (text: string): string => createHash('sha256').update(text).digest('hex')

export const manifestOf = (version: number): string => JSON.stringify({ schemaVersion: 2, annotations: { version } })

/** Starts a registry on this machine. Each image name has the same manifests, by tag, and the same blobs. */
export async function startRegistry(
  tags: Readonly<Record<string, string>>,
  blobs: Readonly<Record<string, string>> = {},
) {
  const manifests = new Map(Object.entries(tags))
  const byDigest = new Map<string, string>()
  const requests: string[] = []
  const state: { isDown: boolean; login?: string } = { isDown: false }
  const server = createServer((request, response) => {
    requests.push(request.url ?? '')
    if (state.isDown) return response.writeHead(503).end()
    if (state.login !== undefined && request.headers.authorization !== `Basic ${btoa(state.login)}`)
      return response.writeHead(401, { 'www-authenticate': 'Basic realm="registry"' }).end()
    for (const text of manifests.values()) byDigest.set(`sha256:${sha256Of(text)}`, text)
    const [, kind, name = ''] = /\/(manifests|blobs)\/([^/]+)$/.exec(request.url ?? '') ?? []
    const text = kind === 'blobs' ? blobs[name] : (manifests.get(name) ?? byDigest.get(name))
    return response.writeHead(text === undefined ? 404 : 200).end(text)
  })
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
  onTestFinished(() => {
    server.closeAllConnections()
    server.close()
  })
  return { host: `127.0.0.1:${(server.address() as AddressInfo).port}`, manifests, requests, state }
}
