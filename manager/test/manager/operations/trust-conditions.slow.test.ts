import { join } from 'node:path'
import { openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { openPublisher } from 'leastwise/trust/node'
import { describe, expect, it } from 'vitest'
import { clearWrapper } from '../../../../blocks/mtls/src/key-file/key-file.ts'
import { createSealingZone } from '../../../../test/blocks/trust/sealing-support.ts'
import { copyData } from '../../../../test/support/copy-data.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { createTrustExpiryFinder } from '../../../packages/manager/src/operations/health/trust-expiry.ts'
import { encodePublication } from '../../../packages/operator/src/publication-form.ts'
import { operate } from '../../cluster/support/operator-command.ts'

const DAY_MS = 24 * 60 * 60 * 1000
const statusOf = async (data: string): Promise<string> => (await operate(['status', '--data', data])).stdout

describe('the conditions for signed metadata and sealed values', () => {
  it('sealed-value-refused lasts until the signature reaches the node', async () => {
    const [{ seal, published, readerKey }, data, copy] = [await createSealingZone(), join(tempDir(), 'm'), tempDir()]
    const sealed = await seal('db', 'one')
    copyData(published, copy)
    await using manager = await openManager({ directory: data, listen: '127.0.0.1:0', trustPublic: copy })
    await manager.secrets.create({ name: 'db', sealed })
    await manager.secrets.grant('db', { zone: 'pay' })
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'pay' })
    await using agent = await openAgent({
      directory: join(tempDir(), 'n'),
      managers: [manager.address],
      token,
      readerKey,
    })
    await agent.secrets.get('db')
    await manager.secrets.update('db', { sealed: await seal('db', 'two') })
    await expect
      .poll(() => statusOf(data), { timeout: 30_000 })
      .toContain(`Node ${agent.id} refuses version 2 of the sealed secret db`)
    expect(manager.secrets.inspect('db').conditions).toMatchObject([{ kind: 'sealed-value-refused', nodeId: agent.id }])
    copyData(published, copy)
    await expect.poll(() => manager.secrets.inspect('db').conditions, { timeout: 30_000 }).toEqual([])
  })

  it('trust-expiring begins days before the end of the served metadata, and ends with its renewal', async () => {
    const [{ directory, published }, data] = [await createSealingZone(), join(tempDir(), 'm')]
    await using _manager = await openManager({ directory: data, listen: '127.0.0.1:0', trustPublic: published })
    const renewAt = async (daysAgo: number) =>
      await (
        await openPublisher({ directory, wrapper: clearWrapper, now: () => Date.now() - daysAgo * DAY_MS })
      ).renew()
    await renewAt(9)
    expect(await statusOf(data)).not.toContain('expires')
    await renewAt(10)
    expect(await statusOf(data)).toMatch(/role timestamp\) expires at .* trust renew DIR\n/)
    await renewAt(0)
    expect(await statusOf(data)).not.toContain('expires')
  })

  it('trust-expiring names the role of a stored publication that ends first, and ignores unreadable files', async () => {
    const { directory, publisher } = await createSealingZone()
    const later = Date.now() + 340 * DAY_MS
    await (await openPublisher({ directory, wrapper: clearWrapper, now: () => later })).renew(['root'])
    const [find, stored] = [createTrustExpiryFinder(undefined), encodePublication((await publisher.publicFiles())!)]
    expect([find(stored, later), find(stored, later + 10 * DAY_MS)]).toMatchObject([
      [{ role: 'targets' }],
      [{ role: 'timestamp' }],
    ])
    for (const text of ['', 'null', '{"signed":{"expires":1,"meta":{"a":null}}}']) {
      const files = new Map(['root.json', 'timestamp.json'].map((name) => [name, Buffer.from(text)]))
      expect(find(encodePublication(files), later)).toEqual([])
    }
  })
})
