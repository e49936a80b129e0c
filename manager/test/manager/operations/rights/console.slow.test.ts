import { openNode } from 'leastwise'
import { createConsole } from 'leastwise/console'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createPageReader } from '../../../console/page-text.ts'
import { openOperatorRig } from './operator-rig.ts'

describe('the console with a read-only identity', { timeout: 60_000 }, () => {
  it('serves each page that it links to, and makes no refused call', async () => {
    const { manager, events, issue, joinWith } = await openOperatorRig()
    const agent = await joinWith(await manager.tokens.create({ role: 'worker' }))
    agent.run('work', () => undefined)
    await manager.secrets.create({ name: 'key', value: 'amber' })
    await manager.tasks.create({ handler: 'work', secrets: { key: 'key' } }, { readyWithinMs: 20_000 })
    await manager.services.apply({ name: 'web', handler: 'work', replicas: 0 })
    const pages = createConsole({ manager: await issue('console', { readOnly: true }), authorize: () => true })
    const urls = new Set(['http://localhost/'])
    for (const url of urls) {
      const response = await pages.fetch(new Request(url))
      expect(response.status, url).toBe(200)
      for (const [, path = ''] of (await response.text()).matchAll(/<a [^>]*href="([^"?#:]+)["?#]/g))
        urls.add(new URL(path, url).href)
    }
    expect(urls.size).toBeGreaterThan(8)
    expect(events.filter(({ event }) => event === 'call-refused')).toEqual([])
  })
})

it.each([{ readOnly: true }, { zone: 'api' }] as const)(
  'an operator with %j never sees a removed value that was given as a program',
  { timeout: 60_000 },
  async (rights) => {
    const { manager, issue, newPath } = await openOperatorRig()
    const value = 'Xk3vQ9pLm2Zr8Tn4'
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'api' })
    await using node = await openNode({ directory: newPath(), managers: [manager.address], token })
    node.run('work', () => undefined)
    await manager.secrets.create({ name: 'key', value, zone: 'api' })
    const task = await manager.tasks.create({ command: [value], nodeId: node.id })
    await manager.services.apply({ name: 'web', command: [value], zone: 'api' })
    await manager.secrets.remove('key')

    const operator = await issue('limited', rights)
    const answers = [await operator.tasks.inspect(task.id), await operator.services.inspect('web')]
    expect(answers).toMatchObject([{ command: ['***'] }, { command: ['***'] }])
    expect(JSON.stringify(answers)).not.toMatch(new RegExp(`${value}|hasSecretProgram`))
    const read = createPageReader(operator)
    for (const route of ['/tasks', `/tasks/${task.id}`, '/services', '/services/web']) {
      const { status, html } = await read(route)
      expect(status, route).toBe(200)
      expect(html, route).not.toContain(value)
    }
  },
)

describe("a program of a zone's operator", { timeout: 60_000 }, () => {
  const OWN_VALUE = 'Qw7zR2mXp9Lk4Vb8'
  const GUESSES = ['Xk3vQ9pLm2Zr8Tn5', 'Xk3vQ9pLm2Zr8Tn4'] as const

  async function setUp() {
    const { manager, issue, newPath } = await openOperatorRig()
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'api' })
    const node = await openNode({ directory: newPath(), managers: [manager.address], token })
    onTestFinished(async () => await node.close())
    node.run('work', () => undefined)
    await manager.secrets.create({ name: 'foreign', value: GUESSES[1], zone: 'db' })
    return { manager, issue, nodeId: node.id, operator: await issue('limited', { zone: 'api' }) }
  }

  it("confirms no guess of another zone's value by the size of the state, or by a later mask", async () => {
    const { manager, nodeId, operator } = await setUp()
    const readStoredBytes = async (): Promise<number> =>
      Number(/stored_bytes (\d+)/.exec(JSON.stringify(await operator.metrics()))?.[1])
    const growths: number[] = []
    for (const [index, guess] of GUESSES.entries()) {
      const bytesBefore = await readStoredBytes()
      await operator.services.apply({ name: `web${index}`, command: [guess], zone: 'api', replicas: 0 })
      growths.push((await readStoredBytes()) - bytesBefore)
    }
    expect(growths[0]).toBeGreaterThan(0)
    expect(growths[1]).toBe(growths[0])

    const task = await operator.tasks.create({ command: [GUESSES[1]], nodeId })
    await manager.services.apply({ name: 'web1', command: [GUESSES[1], 'an argument'], zone: 'api', replicas: 0 })
    await manager.secrets.remove('foreign')
    expect((await operator.tasks.inspect(task.id)).command).toEqual([GUESSES[1]])
    expect((await operator.services.inspect('web1')).command[0]).toBe(GUESSES[1])
  })

  it('stays masked after a value of that zone is gone, whatever guess stands beside it', async () => {
    const { issue, nodeId, operator } = await setUp()
    await operator.secrets.create({ name: 'own', value: OWN_VALUE, zone: 'api' })
    const run = async (program: string): Promise<string> =>
      (await operator.tasks.create({ command: [program], nodeId })).id
    const guessIds = await Promise.all(GUESSES.map(async (guess) => await run(`${OWN_VALUE} ${guess}`)))
    const plainId = await run(OWN_VALUE)
    await operator.secrets.remove('own')
    for (const id of guessIds) expect((await operator.tasks.inspect(id)).command).toEqual(['***'])
    const reader = await issue('reader', { readOnly: true })
    expect((await reader.tasks.inspect(plainId)).command).toEqual(['***'])
  })
})
