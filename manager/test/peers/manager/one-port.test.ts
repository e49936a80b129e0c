import { once } from 'node:events'
import { appendFileSync } from 'node:fs'
import { createServer, type IncomingMessage } from 'node:http'
import { get } from 'node:https'
import { createServer as createTcpServer } from 'node:net'
import { join } from 'node:path'
import { openManager, openNode } from 'leastwise'
import { createIdentityFile } from 'leastwise/operator'
import { expect, it, onTestFinished } from 'vitest'
import { freePort } from '../../../../test/peers/support/free-port.ts'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { payloadOf, startRecorder } from '../../../../test/peers/support/recorder.ts'
import { until } from '../../../../test/peers/support/until.ts'
import {
  createNginxCertificate,
  PASS_WEBSOCKETS,
  startNginx,
  startTinyproxy,
} from '../../../../test/peers/support/web-proxies.ts'
import { listenForTest, setProxyVariables } from '../../../../test/support/forward-proxy.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { forwardProxyFor } from '../../../packages/swarm/src/node/tunnel/proxy-agent.ts'
import { startProcess } from '../support/orchestrator.ts'

const SECRET = 'the-heron-stands-in-the-river'
const LOGIN = 'agent:hunter2'
const TLS_HANDSHAKE = 0x16

async function startDeployment() {
  const directory = tempDir()
  const at = (name: string): string => join(directory, name)
  const [port, certificate] = await Promise.all([freePort(), createNginxCertificate(directory)])
  const origin = `https://127.0.0.1:${port}`
  const server = createServer((_, response) => response.writeHead(404).end())
  const recorder = await startRecorder(await listenForTest(server))
  const closing = await listenForTest(createTcpServer((socket) => socket.destroy()))
  const manager = await openManager({ directory: at('manager'), url: `${origin}/leastwise` })
  onTestFinished(manager.close)
  manager.http.attach(server)
  const locations = `
    location /leastwise { proxy_pass http://${recorder.host}; ${PASS_WEBSOCKETS} }
    location /plain { proxy_pass http://${recorder.host}/leastwise; }
    location /down { proxy_pass http://${closing}; ${PASS_WEBSOCKETS} }`
  let nginx = await startNginx(directory, port, locations)
  const proxy = await startTinyproxy(directory, port, LOGIN)
  onTestFinished(async () => {
    await Promise.all([nginx[Symbol.asyncDispose](), proxy[Symbol.asyncDispose]()])
  })
  const useProxy = (login: string): void => {
    setProxyVariables({ HTTPS_PROXY: `http://${login}@127.0.0.1:${proxy.port}`, NODE_EXTRA_CA_CERTS: certificate })
  }
  const restartNginx = async (): Promise<void> => {
    await nginx[Symbol.asyncDispose]()
    nginx = await startNginx(directory, port, locations)
  }
  const { token } = await manager.tokens.create({ role: 'worker' })
  const csr = await createIdentityFile(at('identity'))
  appendFileSync(at('identity'), (await manager.operators.issue({ name: 'alice', csr })).pem)
  return { at, origin, manager, token, recorder, useProxy, restartNginx }
}

describePeer('a manager behind nginx with TLS', needs('nginx', 'tinyproxy', 'openssl', 'setpriv'), () => {
  it('serves a worker and an operator behind a CONNECT proxy, and nginx passes on no secret', async () => {
    const { at, manager, token, recorder, useProxy, restartNginx } = await startDeployment()
    useProxy(LOGIN)
    await using worker = startProcess(['worker', '--data', at('worker'), '--join', manager.address, '--token', token])
    const nodeId = String((await worker.wait('joined', () => true, 60_000))['nodeId'])
    await manager.secrets.create({ name: 'smtp-password', value: SECRET })
    await using operator = startProcess(['secret', 'ls', '--manager', manager.address, '--identity', at('identity')])
    expect(await operator.ended(60_000)).toBe(0)

    await restartNginx()
    await manager.root.rotate()
    await manager.root.rotated()
    const command = ['sh', '-c', 'tr a-z A-Z < "$LEASTWISE_SECRETS_DIR/smtp"; echo']
    const task = await manager.tasks.create({ nodeId, command, secrets: { smtp: 'smtp-password' } })
    const lines: unknown[] = []
    for await (const line of manager.tasks.output(task.id, { follow: true })) lines.push(line)
    expect(JSON.stringify(lines)).toContain(SECRET.toUpperCase())
    await manager.nodes.evict(nodeId)
    expect(await worker.ended(60_000)).not.toBe(0)

    const payloads = recorder.sent().map(payloadOf)
    expect(payloads.filter((payload) => payload[0] === TLS_HANDSHAKE).length).toBeGreaterThanOrEqual(10)
    const seen = Buffer.concat([...recorder.sent(), ...payloads]).toString('latin1')
    for (const hidden of [SECRET, SECRET.toUpperCase(), token.slice(-25), 'smtp-password', nodeId, 'alice', 'hunter2'])
      expect(seen).not.toContain(hidden)
  })

  it('is reached through a CONNECT proxy by a client that is slower than the TLS handshake of nginx', async () => {
    const { origin, useProxy } = await startDeployment()
    useProxy(LOGIN)
    const { agent } = (await forwardProxyFor(origin, new AbortController().signal))!
    const slow = agent as unknown as { connect: (...given: unknown[]) => Promise<unknown> }
    const connect = slow.connect.bind(slow)
    slow.connect = async (...given) => {
      const socket = await connect(...given)
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200)
      return socket
    }
    const request = get(`${origin}/plain`, { agent, rejectUnauthorized: false })
    const [response] = (await once(request, 'response')) as [IncomingMessage]
    expect(response.resume().statusCode).toBe(426)
  })

  it('is named as the cause when a proxy or a certificate is wrong', async () => {
    const { at, origin, manager, token, useProxy } = await startDeployment()
    const errorAt = async (url: string): Promise<string> => {
      await using operator = startProcess(['status', '--manager', url, '--identity', at('identity')])
      await operator.ended(60_000)
      return await until('the error', 5000, () =>
        operator.announced.length > 0 ? JSON.stringify(operator.announced) : null,
      )
    }
    useProxy(LOGIN)
    expect(await errorAt(`${origin}/plain`)).toMatch(/UPGRADE_MISSING.*proxy_set_header Upgrade/)
    expect(await errorAt(`${origin}/down`)).toMatch(/MANAGER_NOT_RUNNING.*HTTP 502 Bad Gateway/)

    // This process has read NODE_EXTRA_CA_CERTS at its start, so it does not trust nginx.
    const options = { directory: at('node'), managers: [manager.address], token }
    await expect(openNode(options)).rejects.toThrow(/through the proxy .*SELF_SIGNED.*NODE_EXTRA_CA_CERTS/)
    useProxy('agent:wrong')
    await expect(openNode(options)).rejects.toThrow(/answered CONNECT .* HTTP 40[17]/)
  })
})
