import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Manager, type Node, openManager, openNode } from 'leastwise'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { until } from '../../../../test/support/until.ts'
import type { SecretAnswer } from '../../../packages/contract/src/answers/secrets.ts'
import { answerOf, operate, refusalCode } from '../../cluster/support/operator-command.ts'

describe('"secret rotate" with a database that accepts two passwords at the same time', () => {
  const directory = mkdtempSync(join(tmpdir(), 'lw-'))
  const [data, source] = [join(directory, 'manager'), join(directory, 'source')]
  const valid = (): readonly string[] => readFileSync(source, 'utf8').trim().split('\n')
  /** What the program has used since the start. */
  const used: string[] = []
  let manager: Manager
  let node: Node
  beforeAll(async () => {
    manager = await openManager({ directory: data, listen: '127.0.0.1:0' })
    const { token } = await manager.tokens.create({ role: 'worker' })
    node = await openNode({ directory: join(directory, 'node'), managers: [manager.address], token })
    writeFileSync(source, 'first\n')
    await manager.secrets.create({ name: 'db', value: 'first' })
    node.run(async (task) => {
      for await (const value of task.secrets.watch('db')) {
        // Whatever the program uses has to be valid at that moment.
        expect(valid()).toContain(value.toString())
        used.push(value.toString())
      }
    })
    await manager.tasks.create({ spec: 'client', secrets: { db: 'db' } }, { readyWithinMs: 20_000 })
    await until('the program has its password', () => used.length === 1)
  })
  afterAll(async () => {
    await node.close()
    await manager.close()
    rmSync(directory, { recursive: true, force: true })
  })

  it('changes the password in the database and in the secret, and erases the old password when no task uses that password', async () => {
    await manager.secrets.rotate('db', {
      value: 'second',
      change: async ({ next }) => {
        await Promise.resolve()
        writeFileSync(source, `first\n${next}\n`)
      },
    })
    expect(used).toEqual(['first', 'second'])
    const [current, former] = manager.secrets.inspect('db').versions
    expect(current).toMatchObject({ state: 'current', taken: [expect.any(String)] })
    expect(former).toMatchObject({ state: 'retired' })
    await until('the old value has left the node', () => manager.secrets.inspect('db').versions[1]?.held.length === 0)
  })

  it("runs the operator's shell command, and can resume the rotation after that command has failed", async () => {
    const rotate = ['secret', 'rotate', 'db', '--data', data, '--json']
    // Behind what it has told of its progress.
    const failed = await operate([...rotate, '--with', 'exit 3'])
    expect([failed.code, failed.stderr]).toEqual([1, expect.stringContaining('ROTATION_STOPPED: ')])
    expect(refusalCode(await operate([...rotate, '--with', 'true']))).toBe('ROTATION_UNFINISHED')
    expect((await operate(['status', '--data', data])).stdout).toContain('1 secret')
    const script = `(cat ${source}; cat "$LEASTWISE_SECRETS_DIR/next"; echo) > ${source}.new && mv ${source}.new ${source}`
    const { code, stderr } = await operate([...rotate, '--with', script, '--continue'], 'third')
    expect([code, stderr]).toEqual([0, ''])
    expect(used.at(-1)).toBe('third')
    const shown = answerOf<SecretAnswer>(await operate(['secret', 'inspect', 'db', '--data', data, '--json']))
    expect(shown).toMatchObject({ valueVersion: 4 })
  })
})

describe('"secret rotate" with a task on an offline node', () => {
  it('does not change the credential at its source, and can roll back or resume the rotation after the node reconnects', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'lw-'))
    onTestFinished(() => {
      rmSync(directory, { recursive: true, force: true })
    })
    const data = join(directory, 'manager')
    const sockets = new Set<Socket>()
    let [port, isCut] = [0, false]
    await using wire = createServer((client) => {
      const further = isCut ? null : connect(port, '127.0.0.1')
      for (const socket of [client, ...(further === null ? [] : [further])])
        sockets.add(socket.on('error', () => undefined).on('close', () => sockets.delete(socket)))
      if (further === null) client.destroy()
      else client.pipe(further).pipe(client)
    }).listen(0, '127.0.0.1')
    await once(wire, 'listening')
    const cut = (isNowCut: boolean): void => {
      isCut = isNowCut
      if (isCut) for (const socket of sockets) socket.destroy()
    }
    const first = await openManager({ directory: data, listen: '127.0.0.1:0' })
    port = Number(first.address.split(':')[1])
    await first.close()
    const advertise = `127.0.0.1:${(wire.address() as AddressInfo).port}`
    await using manager = await openManager({ directory: data, listen: `127.0.0.1:${port}`, advertise })
    const { token } = await manager.tokens.create({ role: 'worker' })
    await using node = await openNode({ directory: join(directory, 'node'), managers: [advertise], token })
    const used: string[] = []
    node.run(async (task) => {
      for await (const value of task.secrets.watch('db')) used.push(value.toString())
    })
    await manager.secrets.create({ name: 'db', value: 'first' })
    const { id } = await manager.tasks.create({ spec: 'client', secrets: { db: 'db' } }, { readyWithinMs: 20_000 })
    await until(
      'the program has its password',
      () => manager.secrets.inspect('db').versions[0]?.taken.includes(id) === true,
    )

    cut(true)
    const changed: string[] = []
    const change = async ({ next }: { readonly next: string }): Promise<void> => {
      await Promise.resolve()
      changed.push(next)
    }
    /** An operator who looks who has the value, and waits no longer. */
    const giveUp = async (value: string): Promise<void> => {
      const stop = new AbortController()
      const rotating = manager.secrets.rotate('db', { value, change, signal: stop.signal })
      const over = expect(rotating).rejects.toThrow('enough')
      await until('the new value is offered', () => manager.secrets.inspect('db').versions[0]?.state === 'next')
      expect(manager.secrets.inspect('db').versions[0]).toMatchObject({ granted: [id], held: [] })
      stop.abort(new Error('enough'))
      await over
    }
    await giveUp('second')
    await manager.secrets.rotate('db', { unfinished: 'back' })
    await giveUp('third')
    expect([changed, used]).toEqual([[], ['first']])
    cut(false)
    await manager.secrets.rotate('db', { unfinished: 'continue', value: 'fourth', change })
    expect([changed, used]).toEqual([['fourth'], ['first', 'fourth']])
    expect(manager.secrets.versions('db').map(({ state }) => state)).toEqual([
      'current',
      ...['retired', 'retired', 'retired'],
    ])
  })
})
