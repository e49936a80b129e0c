import { createServer, type Socket } from 'node:net'
import { expect, it } from 'vitest'
import { listenForTest, setProxyVariables } from '../../../test/support/forward-proxy.ts'
import { fetchWithProxy } from '../../packages/peer/src/proofs/proxied-fetch.ts'

it('no CONNECT to a silent proxy waits for another, or stays open after all callers have given up', async () => {
  const sockets: Socket[] = []
  const proxy = createServer((socket) => sockets.push(socket.resume().on('error', () => undefined)))
  setProxyVariables({ HTTPS_PROXY: `http://${await listenForTest(proxy)}` })
  const url = new URL('https://127.0.0.1:2/jobs')
  const control = new AbortController()
  const results = Promise.allSettled([1, 2, 3].map(() => fetchWithProxy(url, url.href, { signal: control.signal })))
  await expect.poll(() => sockets.length).toBe(3)
  control.abort()
  await results
  await expect.poll(() => sockets.map(({ closed }) => closed)).toEqual([true, true, true])
})
