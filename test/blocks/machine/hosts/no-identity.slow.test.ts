// The key of a web server has leaked. Its certificate is from the cluster's own root.
import { describe, expect, it } from 'vitest'
import { ANONYMOUS, openServer, send, V1 } from '../../protocol/support.ts'
import { ask, newCsr } from '../support.ts'
import { hosts, servePair, visit, watchPairs } from './support.ts'

describe('the host certificate of a manager of the blocks', () => {
  it('reaches no route of a member, and not the listener of serveHttps', async () => {
    const { me, url, reached } = await openServer({ hosts })
    const [[pair], message] = [await watchPairs(me), { csr: await newCsr(), after: '' }]
    for (const path of ['/', ...['host', 'renew', 'evictions', 'secrets'].map((route) => V1 + route)])
      expect(await send(url + path, { ...ANONYMOUS, ...pair }, message)).toEqual([
        403,
        expect.stringContaining('PEER_'),
      ])
    expect(reached).toEqual([])
  })

  it('is refused as a server by each node', async () => {
    const { ca, me, join } = await openServer({ hosts })
    const [worker, url] = [await join(), await servePair((await watchPairs(me))[0]!)]
    expect(await visit(url, ca.trustBundle)).toBe('served')
    for (const wanted of [{ role: 'manager' }, { role: 'worker' }, { nodeId: me.nodeId }, { zone: 'api' }] as const)
      await expect(ask(url, worker.clientOptions(wanted))).rejects.toHaveProperty(
        'code',
        expect.stringMatching(/^(ERR_TLS_CERT_ALTNAME|PEER_PROFILE)_INVALID$/),
      )
  })
})
