// A locked manager on loopback, with the secret `card` for the zone `pay`, and one honest agent.
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { createUnlockKey, type Manager, type ManagerEvent, type ManagerOptions, openManager } from 'leastwise'
import { type Agent, type AgentOptions, openAgent } from 'leastwise/agent'
import type { TlsIdentity } from 'leastwise/identity/node/parts'
import { expect } from 'vitest'
import { closedAtEnd } from '../../../../test/blocks/machine/support.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { operate } from '../../cluster/support/operator-command.ts'
import { renewAt } from '../../cluster/support/renew-at.ts'
import { openRunbook } from './runbook.ts'

export const LISTEN = '127.0.0.1:0'
export const cardOf = async ({ secrets }: Agent): Promise<string> => String(await secrets.get('card'))
export type ManagerCluster = Awaited<ReturnType<typeof openManagerCluster>>

/** Issues an operator's identity, and returns its id and its file. */
export async function issueOperator(by: { readonly operators: Pick<Manager['operators'], 'issue'> }, name: string) {
  const identity = join(tempDir(), 'identity')
  const { stdout: csr } = await operate(['operator', 'request', '--identity', identity])
  const { id, pem } = await by.operators.issue({ name, csr })
  appendFileSync(identity, pem)
  return { id, identity }
}

export async function openManagerCluster(more: ManagerOptions<Record<string, never>> = {}) {
  const [directory, firstKey, honestDisk] = [tempDir(), createUnlockKey(), tempDir()]
  let unlockKey: string | readonly [string, string] = firstKey
  let operatorAddress = ''
  const onEvent = (event: ManagerEvent): void => {
    if (event.event === 'ready') operatorAddress = event.operatorAddress!
  }
  const open = async (listen: string): Promise<Manager> =>
    closedAtEnd(await openManager({ ...more, directory, unlockKey, listen, onEvent, operatorListen: LISTEN }))
  let manager = await open(LISTEN)
  const { address } = manager

  const invite = async () => await manager.tokens.create({ role: 'worker', zone: 'pay', uses: 9 })
  const start = async (options: Partial<AgentOptions>): Promise<Agent> =>
    closedAtEnd(await openAgent({ directory: tempDir(), managers: [address], ...options }))
  const runbook = (heading: string) => openRunbook(heading, ['--data', directory])

  await manager.secrets.create({ name: 'card', value: 'old' })
  await manager.secrets.grant('card', { zone: 'pay' })
  let honest = await start({ directory: honestDisk, token: (await invite()).token })

  /** Restarts the honest agent too, so that its next value comes from the new process. */
  const restart = async (key = unlockKey): Promise<void> => {
    unlockKey = key
    await honest.close()
    await manager.close()
    manager = await open(address)
    honest = await start({ directory: honestDisk })
  }

  return {
    ...{ address, directory, firstKey, invite, start, runbook },
    manager: () => manager,
    operatorAddress: () => operatorAddress,
    honest: () => honest,
    /** Renews a stolen key, which must succeed. */
    renew: async (key: TlsIdentity): Promise<TlsIdentity> => {
      const next = await renewAt(address, key)
      if (typeof next === 'string') throw new Error(`the renewal has failed with ${next}`)
      return next
    },
    /** Follows "A worker", and returns the list of its first step. */
    removeWorker: async (NODE: string): Promise<string> => {
      const step = runbook('A worker')
      const listed = await step('node blast-radius NODE --change', { NODE })
      for (const [, id] of listed.matchAll(/token revoke (\w+)/g)) await manager.tokens.revoke(id!)
      for (const [, name] of listed.matchAll(/secret update (\S+)/g)) await manager.secrets.update(name!, 'new')
      expect(await step('node blast-radius NODE', { NODE })).not.toContain('secret update')
      return listed
    },
    /** Follows "The unlock key". */
    changeUnlockKey: async (): Promise<void> => {
      if (more.store === undefined) {
        unlockKey = /SWMKEY\S+/.exec(await runbook('The unlock key')('autolock rotate'))![0]
        return
      }
      const next = createUnlockKey()
      await restart([next, firstKey])
      await manager.autolock.on({ unlockKey: next })
      await restart(next)
    },
    /** Checks, before and after a restart, that only the honest machines are members, and that they have access. */
    expectRecovery: async ({ members = [], value = 'new', also }: Recovery): Promise<void> => {
      const check = async (): Promise<void> => {
        await also()
        await until('the value at the honest agent', async () => (await cardOf(honest)) === value)
        expect(idsOf(manager.nodes.list())).toEqual(idsOf([manager, honest, ...members]))
        expect(manager.nodes.waiting()).toEqual([])
      }
      await check()
      await restart()
      await check()
    },
  }
}

const idsOf = (nodes: readonly { readonly id: string }[]): string[] => nodes.map(({ id }) => id).sort()

interface Recovery {
  /** The honest machines that the test has added. */
  readonly members?: readonly Agent[]
  readonly value?: string
  readonly also: () => Promise<void>
}
