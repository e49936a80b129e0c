import type { AssignmentChange, AssignmentSet, Worker } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { manualClock } from '../../../../../test/support/manual-clock.ts'
import { createGrantedSecretStore } from '../../../../packages/agent/src/secrets/granted/granted-values.ts'
import { createNodeSecretReader } from '../../../../packages/agent/src/secrets/granted/node-secrets.ts'
import { createSecretReporter } from '../../../../packages/agent/src/secrets/receipts/secret-reports.ts'
import { NODE_READER_ID_PREFIX, NODE_READER_LABEL } from '../../../../packages/contract/src/secrets/grantee.ts'

const READER = `${NODE_READER_ID_PREFIX}one`

const put = (id: string, version: number, value = Uint8Array.of(version)): AssignmentChange => ({
  action: 'update',
  item: { kind: 'secret', secret: { id, name: 'db', labels: { 'leastwise.version': String(version) }, value } },
})
const setOf = (kind: AssignmentSet['kind'], ...changes: AssignmentChange[]): AssignmentSet => ({
  kind,
  appliesTo: '',
  resultsIn: '1',
  changes,
})

function holding() {
  const events: unknown[] = []
  const reporter = createSecretReporter(() => 0)
  const values = createGrantedSecretStore({ readerId: READER, reporter, announce: (event) => events.push(event) })
  values.apply(setOf('complete', put(`${READER}.s1`, 2)))
  return { values, events, held: values.find('db')?.value }
}

describe('the granted secret values that a node holds', () => {
  it.each([
    ['an update', setOf('incremental', put(`${READER}.s1`, 3))],
    ['a removal', setOf('incremental', { action: 'remove', item: { kind: 'secret', id: `${READER}.s1` } })],
    ['a complete set without them', setOf('complete')],
    ['closing', null],
  ])('wipes the old value from memory after %s', (_title, set) => {
    const { values, held } = holding()
    expect(held?.wiped).toBe(false)
    if (set === null) values.close()
    else values.apply(set)
    expect(held?.wiped).toBe(true)
  })

  it('ignores an older secret version, and ignores a value that was sent for another process of the node', () => {
    const { values, events, held } = holding()
    const [older, foreign, ofTask] = [Uint8Array.of(7), Uint8Array.of(8), put('s1', 2)]
    const set = setOf(
      'incremental',
      put(`${READER}.s1`, 1, older),
      put(`${NODE_READER_ID_PREFIX}two.s1`, 3, foreign),
      ofTask,
    )
    expect(values.apply(set).changes).toEqual([ofTask])
    expect(values.find('db')?.value).toBe(held)
    expect([...older, ...foreign]).toEqual([0, 0])
    expect(events).toEqual([{ event: 'secret-refused', secretId: 's1', valueVersion: 1, reason: 'older' }])
  })

  it('secrets.get refuses NAME.previous from memory, and still finds a secret of that name', async () => {
    const clock = manualClock()
    const reading = createNodeSecretReader({ clock, announce: () => undefined })
    const worker = reading.wrap({ applyAssignments: () => Promise.resolve() } as unknown as Worker)
    const send = async (id: string, name: string) => {
      const secret = { id: `${reading.labels[NODE_READER_LABEL]}.${id}`, name, labels: { 'leastwise.version': '1' } }
      const change = {
        action: 'update',
        item: { kind: 'secret', secret: { ...secret, value: Uint8Array.of(1) } },
      } as const
      await worker.applyAssignments(setOf('incremental', change), {} as never)
    }
    const asked: string[] = []
    let answer = (_: string[]): void => undefined
    worker.onSession?.(async ({ names }) => {
      asked.push(...names)
      return await new Promise<string[]>((resolve) => (answer = resolve))
    })
    await send('s1', 'db')
    const first = expect(reading.secrets.get('db.previous')).rejects.toThrowCode('SECRET_NOT_GRANTED')
    await clock.advance(1500)
    await first
    await expect(reading.secrets.get('db.previous')).rejects.toThrowCode('SECRET_NOT_GRANTED')
    answer(['SECRET_NOT_GRANTED'])
    await clock.advance(10_000)
    expect(asked).toEqual(['db.previous'])
    await expect(reading.secrets.get('db.previous')).rejects.toThrowCode('SECRET_NOT_GRANTED')
    await send('s2', 'db.previous')
    expect([asked.length, ...(await reading.secrets.get('db.previous'))]).toEqual([2, 1])
  })

  it('secrets.get fails with MANAGER_TOO_OLD if the manager does not support grants', async () => {
    const reading = createNodeSecretReader({ clock: manualClock(), announce: () => undefined })
    const readers: string[] = []
    const waiting = reading.secrets.get('db')
    reading.wrap({} as Worker).onSession?.(async ({ readerId }) => {
      readers.push(readerId)
      return await Promise.resolve(null)
    })
    await expect(waiting).rejects.toMatchObject({ code: 'MANAGER_TOO_OLD' })
    expect(readers).toEqual([reading.labels[NODE_READER_LABEL]])
  })
})
