import { Secret, type SecretReader, SecretsError } from 'leastwise/secrets/parts'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it } from 'vitest'
import { until } from '../../../../test/support/until.ts'
import { leasingSource } from '../../support/leasing-source.ts'

const LOOK_MS = 30_000

/** A source without leases, in memory. */
function keptElsewhere(values: Record<string, string>) {
  const state = { values, isDown: false, asked: 0 }
  const source: SecretReader = {
    read: async (path) => {
      await Promise.resolve()
      state.asked += 1
      if (state.isDown) throw new Error(`heron at ${path}`)
      const value = state.values[path]
      if (value === undefined) throw new SecretsError('SECRET_UNKNOWN', 'nothing is there')
      return new Secret(new TextEncoder().encode(value))
    },
  }
  return { state, source }
}

/** A manager with both kinds of sources, and a node whose tasks end when they are told to. */
async function cluster() {
  const bed = createTestbed()
  const kept = keptElsewhere({ 'db/prod#password': 'heron' })
  const leased = leasingSource(bed.now)
  leased.values.set('database/creds/app', 'app-%')
  const events: string[] = []
  const options = {
    directory: 'manager',
    listen: '127.0.0.1:0',
    sources: { vault: kept.source, db: leased },
    onEvent: ({ event, ...facts }: { readonly event: string; readonly code?: unknown }) => {
      if (event === 'source-failed') events.push(String(facts.code))
    },
  }
  const manager = await bed.openManager(options)
  const { token } = await manager.tokens.create({ role: 'worker' })
  const node = await bed.openNode({ directory: 'node', managers: [manager.address], token })
  const seen = new Map<string, string>()
  const ends = new Map<string, () => void>()
  node.run(async (task, { signal }) => {
    seen.set(task.id, task.secret('password').toString())
    await new Promise<void>((resolve) => {
      ends.set(task.id, resolve)
      signal.addEventListener('abort', () => {
        resolve()
      })
    })
  })
  const run = async (source: string) => {
    const task = await manager.tasks.create({ spec: {}, secrets: { password: source } }, { readyWithinMs: 5000 })
    await until('the task', () => seen.has(task.id))
    return task
  }
  const names = () => manager.secrets.list().map(({ name }) => name)
  return { bed, manager, node, kept: kept.state, leased, events, options, seen, ends, run, names }
}

describe('a secret from an external source', () => {
  it('the secret gets its value from the source, and creating the secret again changes nothing', async () => {
    const { bed, manager, kept, seen, run } = await cluster()
    await using _ = bed
    const wanted = { name: 'db', from: 'vault:db/prod#password', labels: { team: 'shop' } }
    const { id, labels } = await manager.secrets.create(wanted)
    expect(labels).toEqual({ team: 'shop', 'leastwise.from': 'vault:db/prod#password' })
    kept.isDown = true
    expect((await manager.secrets.create(wanted)).id).toBe(id)
    const task = await run('db')
    expect(seen.get(task.id)).toBe('heron')
    await expect(manager.secrets.create({ ...wanted, from: 'vault:db/test#password' })).rejects.toThrowCode(
      'SOURCE_FAILED',
    )
  })

  it('creating the secret fails if the source fails or has no value, and the error reveals no internal details', async () => {
    const { bed, manager, kept, names } = await cluster()
    await using _ = bed
    const create = async (from: string) => await manager.secrets.create({ name: 'db', from })
    await expect(create('vault:missing')).rejects.toThrowCode('SECRET_UNKNOWN')
    for (const from of ['other:db', 'db', '', ':db']) await expect(create(from), from).rejects.toThrowCode('USAGE')
    kept.isDown = true
    const refused = await create('vault:db/prod#password').catch((error: unknown) => String(error))
    expect(refused).not.toContain('heron')
    await expect(manager.secrets.create({ name: 'db' })).rejects.toThrow(TypeError)
    await expect(manager.secrets.create({ name: 'db', value: 'x', from: 'vault:x' })).rejects.toThrow(TypeError)
    expect(names()).toEqual([])
  })

  it('secrets.update, secrets.rollback and secrets.rotate are refused with an error that names the source', async () => {
    const { bed, manager } = await cluster()
    await using _ = bed
    await manager.secrets.create({ name: 'db', from: 'vault:db/prod#password' })
    let isChanged = false
    const change = async () => {
      await Promise.resolve()
      isChanged = true
    }
    for (const attempt of [
      manager.secrets.update('db', 'other'),
      manager.secrets.rollback('db'),
      manager.secrets.rotate('db', { change }),
    ])
      await expect(attempt).rejects.toThrow('comes from vault:db/prod#password; change it there')
    expect([isChanged, manager.secrets.versions('db')]).toEqual([false, [expect.objectContaining({ valueVersion: 1 })]])
  })

  it('the secret is updated from its source, and keeps its value while the source is down or has no value', async () => {
    const { bed, manager, kept, events, run, seen } = await cluster()
    await using _ = bed
    await manager.secrets.create({ name: 'db', from: 'vault:db/prod#password' })
    const valueFor = async () => seen.get((await run('db')).id)
    kept.values = { 'db/prod#password': 'crane' }
    await bed.advance(LOOK_MS)
    await until('the change', async () => (await valueFor()) === 'crane')
    kept.isDown = true
    await bed.advance(3 * LOOK_MS)
    await until('the label', () => 'leastwise.stale' in manager.secrets.inspect('db').labels)
    // A program that starts during the outage finds its secret as it wants it.
    expect((await manager.secrets.create({ name: 'db', from: 'vault:db/prod#password' })).valueVersion).toBe(2)
    kept.isDown = false
    kept.values = {}
    await bed.advance(LOOK_MS)
    await until('the event', () => events.length > 1)
    expect([await valueFor(), events]).toEqual(['crane', ['SOURCE_FAILED', 'SECRET_UNKNOWN']])
  })
})

describe('a manager that is started without the external source of an existing secret', () => {
  it('the manager reports SOURCE_FAILED and keeps the secret', async () => {
    const { bed, manager, options, events } = await cluster()
    await using _ = bed
    await manager.secrets.create({ name: 'db', from: 'vault:db/prod#password' })
    await manager.close()
    const again = await bed.openManager({ ...options, sources: {} })
    await until('the event', () => events.length > 0)
    expect([events, again.secrets.list().map(({ name }) => name)]).toEqual([['SOURCE_FAILED'], ['db']])
  })
})

describe('a dynamic secret for one task', () => {
  it('the value is created for the task, renewed while the task runs, and revoked when the task ends', async () => {
    const { bed, manager, leased, seen, ends, run, names } = await cluster()
    await using _ = bed
    const [one, two] = [await run('db:database/creds/app'), await run('db:database/creds/app')]
    expect([seen.get(one.id), seen.get(two.id), leased.leases.size]).toEqual(['app-1', 'app-2', 2])
    expect(one.secrets).toEqual([{ name: 'db:database/creds/app', target: 'password' }])
    for (let hour = 0; hour < 3; hour += 1) {
      await bed.advance(leased.lifetimeMs / 2)
      await until('the renewal', () =>
        [...leased.leases.values()].every((end) => end > bed.now() + leased.lifetimeMs / 2),
      )
    }
    ends.get(one.id)?.()
    await until('the end', () => manager.tasks.list().some(({ state }) => state === 'complete'))
    await bed.advance(LOOK_MS)
    await until('the lease', () => leased.leases.size === 1)
    expect([...leased.leases.keys(), names().length]).toEqual(['lease-2', 1])
  })

  it('the task does not start if the source is down', async () => {
    const { bed, manager, leased, names } = await cluster()
    await using _ = bed
    leased.isDown = true
    const secrets = { password: 'db:database/creds/app' }
    await expect(manager.tasks.create({ spec: {}, secrets })).rejects.toThrowCode('SOURCE_FAILED')
    expect([manager.tasks.list(), names()]).toEqual([[], []])
  })

  it('the value is revoked if the task is refused', async () => {
    const { bed, manager, leased } = await cluster()
    await using _ = bed
    const secrets = { password: 'db:database/creds/app' }
    await expect(manager.tasks.create({ secrets })).rejects.toThrowCode('TASK_INVALID')
    await expect(manager.tasks.create({ zone: 'away', secrets, spec: {} })).rejects.toThrowCode('NO_NODE_READY')
    expect(leased.leases.size).toBe(0)
  })

  it('the value is replaced before its lease expires if the source no longer renews the lease', async () => {
    const { bed, manager, leased, run, seen } = await cluster()
    await using _ = bed
    await manager.secrets.create({ name: 'app', from: 'db:database/creds/app' })
    leased.isRenewable = false
    await bed.advance(leased.lifetimeMs / 2)
    await until('the lease', () => leased.leases.size === 2)
    expect(seen.get((await run('app')).id)).toBe('app-2')
  })

  it('a new lease is revoked if its secret was removed while the source was creating the lease', async () => {
    const { bed, manager, leased } = await cluster()
    await using _ = bed
    await manager.secrets.create({ name: 'app', from: 'db:database/creds/app' })
    leased.isRenewable = false
    const { lease } = leased
    let taken = 0
    Object.assign(leased, {
      lease: async (...given: Parameters<typeof lease>) => {
        const made = await lease(...given)
        await manager.secrets.remove('app')
        taken += 1
        return made
      },
    })
    await bed.advance(leased.lifetimeMs / 2)
    await until('the next value', () => taken === 1)
    await bed.advance(LOOK_MS)
    await until('the end of both leases', () => leased.leases.size === 0)
  })

  it('the value is kept across a manager restart, but is replaced if its lease expired while the manager was down', async () => {
    const { bed, manager, leased, options, names, run } = await cluster()
    await using _ = bed
    await run('db:database/creds/app')
    leased.isDown = true
    await manager.close()
    const again = await bed.openManager(options)
    await bed.advance(2 * leased.lifetimeMs)
    expect(names()).toHaveLength(1)
    leased.isDown = false
    await bed.advance(LOOK_MS)
    await until('the renewal', () => [...leased.leases.values()].some((end) => end > bed.now()))
    expect(again.secrets.list()).toHaveLength(1)
  })
})
