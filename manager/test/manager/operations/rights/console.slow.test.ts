import { createConsole } from 'leastwise/console'
import { describe, expect, it } from 'vitest'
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
