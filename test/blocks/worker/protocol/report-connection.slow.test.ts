import { once } from 'node:events'
import { ClientRequest } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { memoryStore, openIdentity } from 'leastwise/identity/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { expect, it, onTestFinished, vi } from 'vitest'
import { requires } from '../../../support/probes.ts'
import { until } from '../../../support/until.ts'
import { closedAtEnd } from '../../machine/support.ts'
import { openCluster, startReceiver } from '../support.ts'

it(
  'reports share no connection with polls, so a balancer keeps the polls at one server',
  requires('tmpfs'),
  async () => {
    const { ca, secrets } = await openCluster()
    const tokens = closedAtEnd(await openJoinTokens({ store: memoryStore(), trustBundle: ca.trustBundle }))
    const me = closedAtEnd(await openIdentity({ store: memoryStore(), ca }))
    const server = me.serveHttps({ tokens, secrets }).listen(0, '127.0.0.1')
    onTestFinished(() => server.close().closeAllConnections())
    await once(server, 'listening')
    const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
    const { token } = await tokens.create({ role: 'worker' })
    const identity = closedAtEnd(await openIdentity({ store: memoryStore(), url, token }))

    const end = vi.spyOn(ClientRequest.prototype, 'end')
    onTestFinished(() => end.mockRestore())
    const socketsOf = (field: string): readonly (Socket | null)[] =>
      (end.mock.contexts as ClientRequest[])
        .filter((_request, at) => String(end.mock.calls[at]?.[0]).includes(`"${field}"`))
        .map(({ socket }) => socket)
    startReceiver({ identity, run: () => undefined })
    for (const taskId of ['a', 'b', 'c', 'd']) {
      await secrets.grant({ taskId, nodeId: identity.nodeId, files: {} })
      await until('the release', async () => (await secrets.grants()).length === 0)
    }
    const reportSockets = socketsOf('ended').filter((socket) => socket !== null)
    expect(reportSockets.length).toBeGreaterThanOrEqual(4)
    expect(reportSockets.some((socket) => socketsOf('cursor').includes(socket))).toBe(false)
  },
)
