import { createHash } from 'node:crypto'
import { type FSWatcher, mkdtempSync, readdirSync, readFileSync, rmSync, watch, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Manager, type Node, type NodeOptions, openManager, openNode } from 'leastwise'
import type { MetadataSource } from 'leastwise/trust'
import { createPublisher, directorySource, type Publisher, systemTrust } from 'leastwise/trust/node'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { clearWrapper } from '../../../../blocks/mtls/src/key-file/key-file.ts'
import { copyData } from '../../../../test/support/copy-data.ts'
import { requires } from '../../../../test/support/probes.ts'
import { until } from '../../../../test/support/until.ts'

const DAY_MS = 24 * 60 * 60 * 1000

describe('a node that runs only what its operators have signed', requires('tmpfs'), () => {
  let directory: string
  let manager: Manager<Record<string, never>>
  let publisher: Publisher
  let node: Node
  let options: NodeOptions
  let later = 0
  let source: MetadataSource
  const place = (name: string): string => join(directory, name)

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'lw-'))
    publisher = await createPublisher({ directory: place('trust'), wrapper: clearWrapper })
    manager = await openManager({ directory: place('manager'), listen: '127.0.0.1:0' })
    for (const name of ['db-password', 'tls-key']) await manager.secrets.create({ name, value: `value of ${name}` })
    const { token } = await manager.tokens.create({ role: 'worker' })
    source = directorySource(place('trust/public'))
    const parts = systemTrust({
      file: place('seen'),
      source: { fetch: async (name, maxBytes) => await source.fetch(name, maxBytes) },
    })
    const root = readFileSync(place('trust/public/root.json'))
    const trust = { root, ...parts, now: () => Date.now() + later }
    options = { directory: place('node'), managers: [manager.address], trust }
    for (const wrong of [null, 'root.json', parts, { root }])
      await expect(openNode({ ...options, token, trust: wrong as never })).rejects.toThrow(TypeError)
    for (const member of ['root', 'memory', 'source'])
      await expect(openNode({ ...options, token, trust: { ...trust, [member]: 'a/path' } })).rejects.toThrow(
        `openNode: trust.${member} `,
      )
    expect(() => systemTrust({ file: place('seen'), source: 'public' as never })).toThrow('systemTrust: source')
    node = await openNode({ ...options, token })
  })
  afterAll(async () => {
    await node.close()
    await manager.close()
    rmSync(directory, { recursive: true, force: true })
  })

  const start = async (command: readonly string[], secrets: Readonly<Record<string, string>> = {}): Promise<string> => {
    const { id } = await manager.tasks.create({ nodeId: node.id, command, secrets })
    return id
  }
  const outcome = async (command: readonly string[], secrets?: Readonly<Record<string, string>>): Promise<string> => {
    const { state, message } = await manager.tasks.ended(await start(command, secrets))
    return `${state}: ${message}`
  }

  it('reading a granted secret with node.secrets.get needs no signature', async () => {
    await manager.secrets.grant('tls-key', { nodeId: node.id })
    expect(String(await node.secrets.get('tls-key'))).toBe('value of tls-key')
  })

  it('a node refuses every unsigned task before writing any secret to a file', async () => {
    const script = ['/bin/sh', '-c', 'cat "$LEASTWISE_SECRETS_DIR/db-password"']
    await publisher.sign({
      greet: { command: ['/bin/echo', 'hello'] },
      report: { command: script, may: { secrets: ['db-*'] } },
      old: { command: ['/bin/echo', 'old'] },
    })
    const [root = ''] = readdirSync('/dev/shm').filter((name) => name.endsWith(node.id))
    const written = new Set<string | null>()
    const watcher: FSWatcher = watch(join('/dev/shm', root), (_event, name) => written.add(name))
    try {
      expect(await outcome(['/bin/echo', 'hello'])).toBe('complete: complete')
      written.clear()
      const grant = { 'db-password': 'db-password' }
      expect(await outcome(['/bin/cat', '/etc/hostname'], grant)).toMatch(
        /^rejected: TASK_UNTRUSTED: NOT_SIGNED: the operators have not signed/,
      )
      expect(await outcome(['/bin/echo', 'bye'], grant)).toContain('rejected: TASK_UNTRUSTED: NOT_SIGNED')
      expect(await outcome(['/bin/echo', 'hello'], grant)).toContain('NOT_PERMITTED: it was not signed with this right')
      expect(await outcome(script, { ...grant, key: 'tls-key' })).toContain('(secrets: tls-key)')
      expect(await outcome(script, { ...grant, '.profile': 'db-password' })).toContain('(secrets: .profile)')

      copyData(place('trust/public'), place('copy'))
      expect(await outcome(['/bin/echo', 'old'], {})).toBe('complete: complete')
      await publisher.sign({ old: null })
      written.clear()
      expect(await outcome(['/bin/echo', 'old'], grant)).toContain('NOT_SIGNED')
      source = directorySource(place('copy'))
      expect(await outcome(['/bin/echo', 'old'], grant)).toMatch(/NOT_SIGNED: .*METADATA_ROLLED_BACK/)
      source = directorySource(place('trust/public'))
      expect([...written]).toEqual([])

      const allowed = await start(script, grant)
      expect((await manager.tasks.ended(allowed)).state).toBe('complete')
      expect([...written]).toContain(allowed)
    } finally {
      watcher.close()
    }
  })

  it('a node that requires signatures refuses a task that has only a "spec" field, because a spec cannot be signed', async () => {
    node.run(() => undefined)
    const { id } = await manager.tasks.create({ nodeId: node.id, spec: { any: 'JSON' } })
    expect(await manager.tasks.ended(id)).toMatchObject({ state: 'rejected' })
  })

  it('a node runs a signed program only if its files match the signed digests', async () => {
    const script = place('script')
    writeFileSync(script, 'exit 0')
    const sha256 = createHash('sha256').update('exit 0').digest('hex')
    const command = ['/bin/sh', '-c', 'exit 0', script]
    await publisher.sign({ script: { command, files: { [script]: sha256 } } })
    expect(await outcome(command)).toBe('complete: complete')
    writeFileSync(script, 'exit 1')
    expect(await outcome(command)).toContain('FILE_DIFFERS')
    rmSync(script)
    expect(await outcome(command)).toContain('FILE_UNKNOWN')
  })

  it('a node uses the last verified metadata while the metadata source is unreachable', async () => {
    source = { fetch: async () => await new Promise<never>(() => undefined) }
    const all = await Promise.all([outcome(['/bin/echo', 'hello']), outcome(['/bin/echo', 'never signed'])])
    expect(all).toEqual(['complete: complete', expect.stringContaining('NOT_SIGNED')])
  })

  it('a node that has lost its saved, verified TUF metadata refuses to start until the marker file "trust-begun" is also removed', async () => {
    await node.close()
    source = directorySource(place('trust/public'))
    const seen = readFileSync(place('seen'))
    rmSync(place('seen'))
    await expect(openNode(options)).rejects.toMatchObject({ code: 'STATE_LOST' })
    writeFileSync(place('seen'), seen)
    node = await openNode(options)
    await node.close()
    for (const name of ['seen', 'node/trust-begun']) rmSync(place(name))
    node = await openNode(options)
    expect(await outcome(['/bin/echo', 'hello'])).toBe('complete: complete')
  })

  it('when a signature expires, a node keeps the running task but starts no new task with that signature', async () => {
    const command = ['/bin/sleep', '1000']
    await publisher.sign({ long: { command } })
    const id = await start(command)
    const stateOf = (task: string): string | undefined => manager.tasks.list().find((one) => one.id === task)?.state
    await until('the task runs', () => stateOf(id) === 'running')
    later = 15 * DAY_MS
    expect(await outcome(command)).toContain('METADATA_EXPIRED')
    expect(stateOf(id)).toBe('running')
    await manager.tasks.remove(id)
  })
})
