import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { openManager } from '../../packages/cluster/src/index.ts'
import { callManager, listFromManager, type OperatorCall } from '../../packages/cluster/src/operator/index.ts'

async function open() {
  const directory = join(tempDir(), 'manager')
  const manager = await openManager({ directory, listen: '127.0.0.1:0' })
  onTestFinished(manager.close)
  return { manager, directory, call: async (call: OperatorCall) => await callManager(directory, call) }
}

const value = new TextEncoder().encode('value')

describe('callManager', () => {
  it('refuses the names of the method, and other unknown fields', async () => {
    const { manager, call } = await open()
    const refused: readonly OperatorCall[] = [
      { path: 'cluster/update', body: { taskHistory: 77, overlong: 0 } },
      { path: 'token/create', body: { role: 'worker', lifetimeMs: 60_000, uses: 1 } },
      { path: 'token/create', body: { role: 'worker', ttlMs: 60_000, maxUses: 1, comment: 'for the build' } },
      { path: 'secret/create', body: value, query: { name: 'db', owner: 'ann' } },
    ]
    for (const request of refused) await expect(call(request)).rejects.toThrowCode('USAGE')
    expect([manager.tokens.list(), manager.secrets.list()]).toEqual([[], []])
    expect(manager.settings.get().taskHistory).not.toBe(77)
  })

  it('refuses a request with a misspelled or misplaced field, and creates nothing', async () => {
    const { manager, call } = await open()
    const refused: readonly (readonly [OperatorCall, string])[] = [
      [
        { path: 'token/create', body: { role: 'worker', validFor: 60_000, maxUses: 1 } },
        'the body of token/create has no field validFor; its fields are role, ttlMs, maxUses, zone',
      ],
      [{ path: 'token/rotate', body: { role: 'worker', use: 1 } }, 'no field use'],
      [
        { path: 'token/create', body: { role: 'worker' }, query: { maxUses: '1' } },
        'query of token/create has no field',
      ],
      [{ path: 'secret/create', body: value, query: { name: 'db', zones: 'api' } }, 'no field zones'],
      [{ path: 'secret/create?name=db&zone=api&zone=web', body: value }, 'a field twice'],
      [{ path: 'task/run', body: { nodeName: 'n', command: ['true'], secrets: [] } }, 'no field nodeName'],
      [{ path: 'root/abort', body: { dryRun: true } }, 'no field dryRun; leave it out'],
      [{ path: 'node/blast-radius', body: { node: manager.id, change: 'true' } }, 'has to be true or false'],
    ]
    for (const [request, message] of refused) {
      await expect(call(request)).rejects.toThrow(message)
      await expect(call(request)).rejects.toMatchObject({ code: 'USAGE' })
    }
    expect([manager.tokens.list(), manager.secrets.list()]).toEqual([[], []])
  })

  it('applies token limits that are given with the correct field names', async () => {
    const { call } = await open()
    const token = await call({ path: 'token/create', body: { role: 'worker', ttlMs: 60_000, maxUses: 1 } })
    expect(token).toMatchObject({ maxUses: 1 })
  })

  it.each(['ca/issuers', 'node/waiting', 'operator/ls', 'token/ls'])(
    'listFromManager can read the list %s',
    async (list) => {
      const { directory } = await open()
      expect(await listFromManager(directory, { list, filters: [] })).toEqual([])
    },
  )

  it('the error does not quote the name of an unknown field if the name could be a secret', async () => {
    const { call } = await open()
    await expect(call({ path: 'token/revoke', body: { 'SWMTKN-1-abc': true } })).rejects.toThrow(
      'the body of token/revoke has no such field; its fields are token',
    )
  })
})

it('a list method refuses the argument that it gets as a callback, and a misspelled filter', async () => {
  const { manager } = await open()
  await expect(manager.secrets.create({ name: 'first', value }).then(manager.secrets.list)).rejects.toThrow(TypeError)
  await expect(manager.tokens.create({ role: 'worker' }).then(manager.tokens.list)).rejects.toThrow(TypeError)
  expect(() => manager.nodes.list('SIGUSR2' as never)).toThrow(TypeError)
  expect(() => manager.tasks.list({ servce: 'web' } as never)).toThrow('has no option "servce"')
})
