import { X509Certificate } from 'node:crypto'
import { expect, it } from 'vitest'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { startEtcd } from '../../../examples/demo/etcd-members.ts'
import type { CaAnswer } from '../../../packages/contract/src/answers/ca.ts'
import { type Manager, Sandbox } from '../../cluster/support/cluster-processes.ts'

const nameOfRoot = async (manager: Manager): Promise<string> =>
  new X509Certificate((await manager.call<CaAnswer>('ca/info')).certificate).subject

describePeer('a manager that could read the key of the root in the log', needs('etcd'), () => {
  it.each(['node/rm', 'node/demote'])(
    'makes the cluster change its root when it goes by %s, also when there was a change already',
    {
      timeout: 90_000,
    },
    async (command) => {
      await using sandbox = new Sandbox()
      const etcd = await startEtcd(sandbox.directory)
      try {
        const more = etcd.managerArguments
        const first = await sandbox.manager('m1', '127.0.0.1:0', { more })
        await first.process.wait('leading')
        const worker = await sandbox.worker(first, 'worker')
        const join = ['--join', first.address, '--token-file', sandbox.tokenFile(first.managerToken)]
        const second = await sandbox.manager('m2', '127.0.0.1:0', { more: [...more, ...join] })
        // Its key has come into the log while the second one reads it.
        await first.call('root/rotate', {})
        await first.call(command, { node: second.nodeId })
        await second.process.ended
        await first.process.wait('root-rotation', ({ phase }) => phase === 'cross-signed')
        // Who is a worker now and does not come over is waited for.
        if (command === 'node/demote') await first.call('node/rm', { node: second.nodeId })
        // The second root may be in force for a moment.
        await expect.poll(() => nameOfRoot(first), { timeout: 60_000 }).toBe('CN=swarm-ca-3')
        expect(worker.process.events.filter(({ event }) => event === 'evicted')).toEqual([])
      } finally {
        // A root rotation still writes. Without etcd, a manager would wait for the outcome of a write before it ends.
        await sandbox[Symbol.asyncDispose]().finally(() => etcd.close())
      }
    },
  )
})
