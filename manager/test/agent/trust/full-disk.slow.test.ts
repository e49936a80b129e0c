import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { openManager, openNode } from 'leastwise'
import { createPublisher, directorySource, systemTrust } from 'leastwise/trust/node'
import { describe, expect, it } from 'vitest'
import { clearWrapper } from '../../../../blocks/mtls/src/key-file/key-file.ts'
import { copyData } from '../../../../test/support/copy-data.ts'
import { requires } from '../../../../test/support/probes.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'

const CLEAN = ['/bin/echo', 'clean']
const PURGE = ['/bin/echo', 'purge']

describe('a worker that cannot store its signed metadata', requires('tmpfs'), () => {
  it('refuses withdrawn work, runs signed work, and stores the withdrawal as soon as it can', async () => {
    const home = tempDir()
    const publisher = await createPublisher({ directory: join(home, 'trust'), wrapper: clearWrapper })
    await publisher.sign({ clean: { command: CLEAN }, purge: { command: PURGE } })
    copyData(join(home, 'trust/public'), join(home, 'before'))

    let source = directorySource(join(home, 'trust/public'))
    let isDiskFull = false
    const fetch: typeof source.fetch = async (...request) => await source.fetch(...request)
    const parts = systemTrust({ file: join(home, 'seen'), source: { fetch } })
    const save = async (bytes: Uint8Array): Promise<void> => {
      if (isDiskFull) throw new Error('the disk is full')
      await parts.memory.save(bytes)
    }
    const root = readFileSync(join(home, 'trust/public/root.json'))
    const trust = { root, ...parts, memory: { load: parts.memory.load, save } }

    await using manager = await openManager({ directory: join(home, 'manager'), listen: '127.0.0.1:0' })
    const { token } = await manager.tokens.create({ role: 'worker' })
    const options = { directory: join(home, 'node'), managers: [manager.address], trust }
    const events: string[] = []
    await using node = await openNode({ ...options, token, onEvent: ({ event }) => void events.push(event) })
    const outcomeOf = async (command: readonly string[]): Promise<string> => {
      const { id } = await manager.tasks.create({ nodeId: node.id, command })
      const { state, message } = await manager.tasks.ended(id)
      return `${state}: ${message}`
    }
    expect(await outcomeOf(PURGE)).toBe('complete: complete')

    isDiskFull = true
    await publisher.sign({ purge: null })
    expect(await outcomeOf(PURGE)).toMatch(/^rejected: .*NOT_SIGNED/)
    expect(events).toContain('trust-refresh-failed')
    source = directorySource(join(home, 'before'))
    expect(await outcomeOf(PURGE)).toMatch(/^rejected: .*NOT_SIGNED/)
    expect(await outcomeOf(CLEAN)).toBe('complete: complete')

    isDiskFull = false
    expect(await outcomeOf(CLEAN)).toBe('complete: complete')
    await node.close()
    await using _restarted = await openNode(options)
    expect(await outcomeOf(PURGE)).toMatch(/^rejected: .*NOT_SIGNED.*METADATA_ROLLED_BACK/)
  })
})
