import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createTestbed } from 'leastwise/testing'
import { createPublisher, directorySource, systemTrust } from 'leastwise/trust/node'
import { describe, expect, it } from 'vitest'
import { clearWrapper } from '../../../../blocks/mtls/src/key-file/key-file.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { describeHealthCondition } from '../../../packages/cli/src/output/condition-in-words.ts'

const POLL_MS = 5 * 60_000

describe('failed refreshes of signed metadata', () => {
  it('a worker reports repeated metadata refresh failures once, and the health condition trust-stale lasts until a refresh succeeds', async () => {
    const directory = tempDir()
    await createPublisher({ directory, wrapper: clearWrapper })
    const published = directorySource(join(directory, 'public'))
    let isDown = false
    const fetch: typeof published.fetch = async (...request) => {
      if (isDown) throw new Error('the mirror is down')
      return await published.fetch(...request)
    }
    const root = readFileSync(join(directory, 'public/root.json'))
    const trust = { root, ...systemTrust({ file: join(tempDir(), 'seen'), source: { fetch } }) }

    await using bed = createTestbed()
    const manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
    const { token } = await manager.tokens.create({ role: 'worker' })
    const events: string[] = []
    const node = await bed.openNode({
      ...{ directory: 'node', managers: [manager.address], token, trust },
      onEvent: ({ event }) => {
        if (event.startsWith('trust-refresh')) events.push(event)
      },
    })
    const conditions = async () => (await manager.status()).conditions ?? []
    expect(await conditions()).toEqual([])

    isDown = true
    await bed.advance(2 * POLL_MS)
    await until('a change of the conditions', async () => (await conditions()).length > 0)
    const [condition] = await conditions()
    expect(condition).toMatchObject({ kind: 'trust-stale', nodeId: node.id, code: 'SOURCE_UNREACHABLE' })
    expect(describeHealthCondition(condition!, { instant: String })).toContain(`${node.id} cannot refresh`)
    await bed.advance(POLL_MS)
    expect(await conditions()).toEqual([condition])

    isDown = false
    await bed.advance(POLL_MS)
    await until('a change of the conditions', async () => (await conditions()).length === 0)
    expect(events).toEqual(['trust-refresh-failed', 'trust-refreshed'])
  })
})
