import { openNode } from 'leastwise'
import { createConsole } from 'leastwise/console'
import { describe, expect, it } from 'vitest'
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
