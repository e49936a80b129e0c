import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Manager, openManager, openNode, type TaskLine } from 'leastwise'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'

const MIB = 1024 * 1024

describe("a task's output", requires('tmpfs'), () => {
  let directory: string
  let manager: Manager<Record<string, never>>
  const joined = async (name: string) => {
    const { token } = await manager.tokens.create({ role: 'worker' })
    return await openNode({ directory: join(directory, name), managers: [manager.address], token })
  }
  let node: Awaited<ReturnType<typeof joined>>
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'lw-'))
    manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
    node = await joined('node')
    node.run(async (task) => {
      const { stdout } = await task.spawn('/bin/sh', ['-c', String(task.spec)])
      return { message: stdout }
    })
  })
  afterAll(async () => {
    await node.close()
    await manager.close()
    rmSync(directory, { recursive: true, force: true })
  })

  const start = async (script: string, secrets: Readonly<Record<string, string>> = {}): Promise<string> =>
    (await manager.tasks.create({ nodeId: node.id, command: ['/bin/sh', '-c', script], secrets })).id
  const read = async (id: string, follow = false): Promise<readonly TaskLine[]> => {
    const lines: TaskLine[] = []
    for await (const line of manager.tasks.output(id, { follow, signal: AbortSignal.timeout(30_000) })) lines.push(line)
    return lines
  }
  const textsOf = (lines: readonly TaskLine[], stream?: TaskLine['stream']): readonly string[] =>
    lines.filter((line) => stream === undefined || line.stream === stream).map(({ text }) => text)

  it('task output arrives line by line while the task runs, and can be read again after the task ends', async () => {
    const before = Date.now()
    await manager.secrets.create({ name: 'gate', value: 'gate-is-shut' })
    const wait = 'until grep -q open "$LEASTWISE_SECRETS_DIR/gate"; do sleep 0.05; done'
    const id = await start(`echo one; ${wait}; echo two >&2; printf "no line end"`, { gate: 'gate' })
    const followed = manager.tasks.output(id, { follow: true })[Symbol.asyncIterator]()
    const first = (await followed.next()).value as TaskLine
    expect(first).toMatchObject({ stream: 'stdout', text: 'one\n' })
    expect(first.at).toBeGreaterThanOrEqual(before)
    expect(manager.tasks.list().find((task) => task.id === id)?.state).not.toBe('complete')
    await manager.secrets.update('gate', 'gate-is-open')
    const rest: TaskLine[] = []
    for (let next = await followed.next(); next.done !== true; next = await followed.next()) rest.push(next.value)
    expect(textsOf(rest, 'stderr')).toEqual(['two\n'])
    expect(textsOf(rest, 'stdout')).toEqual(['no line end'])
    await manager.tasks.ended(id)
    expect(textsOf(await read(id), 'stdout')).toEqual(['one\n', 'no line end'])
    expect(await read(id, true)).toEqual(await read(id))
  })

  it('a secret is masked in task output, even if the task prints it in several parts', async () => {
    await manager.secrets.create({ name: 'password', value: 'correct horse\n' })
    const script = [
      'cat "$LEASTWISE_SECRETS_DIR/p"',
      'printf "user:corr"; sleep 0.2; printf "ect ho"; sleep 0.2; echo "rse@db"',
      'cat "$LEASTWISE_SECRETS_DIR/p" >&2',
    ].join('; ')
    const id = await start(script, { p: 'password' })
    const lines = await read(id, true)
    expect(textsOf(lines, 'stdout')).toEqual(['***\n', 'user:***@db\n'])
    expect(textsOf(lines, 'stderr')).toEqual(['***\n'])
  })

  it('task output is captured when a program writes to /dev/stdout or /dev/stderr', async () => {
    const lines = await read(await start('echo one >/dev/stdout; echo two >/dev/stderr; echo three'), true)
    expect(textsOf(lines, 'stdout')).toEqual(['one\n', 'three\n'])
    expect(textsOf(lines, 'stderr')).toEqual(['two\n'])
  })

  it('task output includes the output of programs that the task handler has started', async () => {
    const { id } = await manager.tasks.create({ nodeId: node.id, spec: 'echo from a program' })
    expect(await manager.tasks.ended(id)).toMatchObject({ message: 'from a program\n' })
    expect(textsOf(await read(id))).toEqual(['from a program\n'])
  })

  it('task output may contain a multi-byte character that is split across writes, an unfinished line, or bytes that are not UTF-8', async () => {
    const long = await start(
      "head -c 40000 /dev/zero | tr '\\0' x; printf '\\303'; sleep 0.2; printf '\\244\\n\\377\\n'",
    )
    const texts = textsOf(await read(long, true))
    expect(texts.join('')).toBe(`${'x'.repeat(40_000)}ä\n\uFFFD\n`)
  })

  it('endless task output uses bounded memory on the worker and the manager, and the most recent output is kept', async () => {
    const endless = await start('exec yes "a line of text"')
    const slow = manager.tasks.output(endless, { follow: true })[Symbol.asyncIterator]()
    await slow.next()
    const before = process.memoryUsage().rss
    // Together they print more than the memory may grow.
    const script = `yes "a line of text" | head -c ${25 * MIB}`
    const others = await Promise.all(Array.from({ length: 9 }, async () => await start(script)))
    let most = 0
    const hasEnded = (): boolean => {
      most = Math.max(most, process.memoryUsage().rss)
      return others.every((id) => manager.tasks.inspect(id).state === 'complete')
    }
    await expect.poll(hasEnded, { timeout: 240_000 }).toBe(true)
    expect(most - before).toBeLessThan(200 * MIB)
    for (const id of [endless, ...others]) await manager.tasks.remove(id)
    let [count, missed] = [0, 0]
    for (let next = await slow.next(); next.done !== true; next = await slow.next()) {
      count += next.value.text.length
      missed += next.value.missed === true ? 1 : 0
    }
    expect(count).toBeGreaterThan(MIB / 2)
    expect(missed).toBeGreaterThan(0)
  })

  it('reading task output fails with an error code if the task is unknown, the output was dropped, or the worker is offline', async () => {
    await expect(read('nothing')).rejects.toMatchObject({ code: 'NOT_FOUND' })
    const other = await joined('other')
    const { id } = await manager.tasks.create({ nodeId: other.id, command: ['/bin/echo', 'hello'] })
    await manager.tasks.ended(id)
    expect(textsOf(await read(id))).toEqual(['hello\n'])
    await other.close()
    await expect(read(id)).rejects.toMatchObject({ code: 'OUTPUT_UNREACHABLE' })
    await using _again = await openNode({ directory: join(directory, 'other'), managers: [manager.address] })
    await expect(read(id)).rejects.toMatchObject({ code: 'OUTPUT_FORGOTTEN' })
    await expect(
      manager.tasks
        .output(id, { tail: 3 } as never)
        [Symbol.asyncIterator]()
        .next(),
    ).rejects.toThrow(/no option "tail"/)
  })

  it('the worker stops streaming task output when the consumer stops reading', async () => {
    const id = await start('sleep 60')
    const stop = AbortSignal.timeout(300)
    const reading = manager.tasks.output(id, { follow: true, signal: stop })[Symbol.asyncIterator]().next()
    await expect(reading).rejects.toMatchObject({ name: 'TimeoutError' })
    await manager.tasks.remove(id)
  })

  it('masks a granted value in the output of a task without secrets', async () => {
    await manager.secrets.import('GRANTED=plum-and-pepper', { grant: { nodeId: node.id } })
    const script = `echo "<${String(await node.secrets.get('GRANTED'))}>"`
    for (const work of [{ spec: script }, { command: ['/bin/sh', '-c', script] }]) {
      const { id } = await manager.tasks.create({ nodeId: node.id, ...work })
      await manager.tasks.ended(id)
      const lines: string[] = []
      for await (const { text } of manager.tasks.output(id)) lines.push(text)
      expect(lines).toEqual(['<***>\n'])
    }
  })
})
