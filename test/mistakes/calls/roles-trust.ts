import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import * as pureTrust from 'leastwise/trust'
import * as nodeTrust from 'leastwise/trust/node'
import * as images from 'leastwise/trust/node/images'
import { expect } from 'vitest'
import { clearWrapper } from '../../../blocks/mtls/src/key-file/key-file.ts'
import { systemKeys } from '../../../blocks/trust/src/node/checking/system-keys.ts'
import { repositoryWithRules } from '../../blocks/trust/forge.ts'
import { createSealingZone } from '../../blocks/trust/sealing-support.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { entry } from '../support/catalogue.ts'
import { root as certificate, worker } from '../support/cluster.ts'
import { SECRET } from '../support/entry.ts'
import { listen, respond } from '../support/network.ts'
import { port } from '../support/values.ts'
import { raw } from '../support/watch.ts'

const TRUST = { ...pureTrust, ...nodeTrust, ...images }
const rescue = await nodeTrust.createAgeKey()
const work = { command: ['/bin/backup'], env: { MODE: 'full' } }
const task = { image: null, command: work.command, wants: {} }
const sha256 = 'a'.repeat(64)

entry(
  'a publisher, and a node that verifies its work',
  async ({ watch }) => {
    const [trust, directory] = [watch(TRUST), tempDir()]
    const publisher = await trust.createPublisher({ directory, wrapper: clearWrapper })
    await publisher.sign({ backup: work })
    await publisher.setPolicy({ rules: [{ signers: ['targets'] }], managers: [sha256] })
    await publisher.delegate('builds', ['app/*'], { threshold: 1 })
    await publisher.createZone({ zone: 'pay', rescue: rescue.recipient })
    const reader = await trust.openReaderKey(Buffer.from(await publisher.addReader({ zone: 'pay', name: 'pool' })))
    const file = await publisher.seal({ zone: 'pay', name: 'card', value: Buffer.from(SECRET) })
    const again = await trust.openPublisher({ directory, wrapper: clearWrapper })
    for (const read of [again.list, again.policy, again.status]) await read()

    const parts = nodeTrust.systemTrust({
      file: join(tempDir(), 'seen'),
      source: port(nodeTrust.directorySource(join(directory, 'public'))),
    })
    port(parts.keys)
    await trust.createTrust(readFileSync(join(directory, 'public/1.root.json')), parts)
    const repository = await (await trust.openTrust(parts)).refresh()
    for (const _ of [1, 2]) {
      trust.admit(repository, task, { zone: null }, Date.now())
      expect((pureTrust.listSignedManagers(raw(repository)) as string[]).splice(0)).toEqual([sha256])
      expect(trust.signedFieldsFor(repository, task)).toHaveLength(1)
    }
    expect(Buffer.from(await reader.verify(repository, 'card', file, Date.now())()).toString()).toBe(SECRET)
  },
  { reused: { 'openTrust.refresh result': 'state' }, logged: { 'openReaderKey.verify() result': 'asked' } },
)

entry(
  'a worker that checks signed work',
  async ({ watch, fails }) => {
    const { publisher, published, readerKey, seal } = await createSealingZone()
    const bill = { command: ['/bin/bill'], env: { MODE: 'full' }, sealed: { card: 'card' }, timeoutMs: 1000 }
    const file = await seal('card', SECRET)
    await publisher.sign({ bill: { ...bill, zone: 'pay' } })
    const source = port(nodeTrust.directorySource(published))
    const workCheck = await watch(TRUST).openWorkCheck({
      readerKey: Buffer.from(readerKey),
      directory: tempDir(),
      source,
    })
    try {
      const { files, recheck } = await workCheck.check(bill, new Map([['card', file]]))
      const nextFiles = await recheck(new Map([['card', file]]))
      expect([files, nextFiles].map((each) => Buffer.from(each.get('card')!).toString())).toEqual([SECRET, SECRET])
      await fails(() => workCheck.check({ command: ['/bin/sh'], env: { CARD: SECRET } }))
    } finally {
      await workCheck.close()
    }
  },
  {
    logged: {
      'openWorkCheck.check result, openWorkCheck.check.files result, openWorkCheck.check.recheck result': 'asked',
    },
  },
)

entry(
  'a registry that refuses a login',
  async ({ watch, fails, canary }) => {
    const trust = watch(TRUST)
    const server = createServer((_, response) => response.writeHead(401, { 'www-authenticate': 'Basic' }).end())
    const host = `127.0.0.1:${await listen(server)}`
    const credentials = { host, username: 'ada', password: SECRET }
    canary(`ada:${SECRET}`)
    const repository = port(await repositoryWithRules([{ signers: [certificate.pem] }]))
    await fails(() => trust.httpSource(`http://${host}`, { credentials: { ...credentials } }).fetch('root.json', 100))
    await fails(() => trust.resolveImage(`${host}/app:1`, { credentials }))
    await fails(() => trust.imageSignatures(repository, `${host}/app:1`, { credentials }))
  },
  { reused: { 'httpSource 1.credentials': 'compared' } },
)

entry('tags for Docker Notary', async ({ watch }) => {
  const key = systemKeys.openKey({ scheme: 'ecdsa-p256', form: 'spki', bytes: worker.key.publicKey, ecdsa: 'plain' })
  const delegations = [{ role: 'targets/ci', signers: { keys: new Map([['id', key]]) }, covers: () => true }]
  const trust = port({ refresh: async () => ({ targets: { metadata: { delegations }, delegated: [] } }) })
  const url = `http://127.0.0.1:${await listen(createServer(respond))}`
  return await watch(TRUST).signTags(
    { latest: { sha256, length: 1 } },
    { trust: trust as never, signer: worker.key, url },
  )
})
