// Calls in the text of pages, in blocks that need other machines, and on the console's page of a service.
import { dirname, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import { imageOf, NAME, startCluster } from '../../manager/services/container-bed.ts'
import { page, pageFrom } from './calls.ts'
import { follow, openCluster, readConsole, run, useManagerIn } from './support.ts'

const [FIRST, SECOND] = [`${NAME}:1`, `${NAME}:2`]
/** Shortens each update. */
const QUICK = ['--monitor', '0s', '--stop-grace', '0s']

async function openContainerCluster() {
  const cluster = await startCluster()
  const worker = await cluster.addWorker({ volumes: ['mysql=/var/lib/mysql'] }, { zone: 'api' })
  useManagerIn(join(dirname(worker.directory), 'manager'))
  await cluster.manager.secrets.import('db=amber\npassword=birch')
  return { ...cluster, worker }
}

describe('with containers', requires('tmpfs'), () => {
  it('the updates of the page on services keep the zone, the secret and the replicas', async () => {
    const [{ manager, push, running }, text] = [await openContainerCluster(), pageFrom('guides/tasks.md', 'Services')]
    push('2', 'second')
    await follow(text, 'service create --name shop --replicas 3 --zone', {
      'registry.example/shop:1': [FIRST, ...QUICK],
    })
    const expectImage = async (content: string): Promise<void> => {
      await follow(text, 'service wait shop')
      expect(running().map(({ config }) => config.Image)).toEqual([content, content, content].map(imageOf))
      expect(manager.services.list({ zone: 'api', secret: 'db' })).toHaveLength(1)
    }
    await expectImage('first')
    await follow(text, 'service update shop --image', { 'registry.example/shop:2': SECOND })
    await expectImage('second')
    await follow(text, 'service update db', { db: 'shop', 'mariadb:11.8': FIRST })
    await expectImage('first')
  })

  it('the page on volumes moves and removes a service, and deletes no volume', async () => {
    const { manager, worker, addWorker, running } = await openContainerCluster()
    const text = pageFrom('guides/containers.md', 'Volumes')
    await follow(text, 'service create', { 'mariadb:11': [FIRST, ...QUICK] })
    await follow(text, 'service wait')
    await follow(text, 'service scale')
    await follow(text, 'service wait')
    expect(running()).toEqual([])
    const next = await addWorker({ volumes: ['mysql=/var/lib/mysql'] })
    await follow(text, 'service forget-volume mysql OLD', { OLD: worker.id })
    await follow(text, 'service update', { NEW: next.id })
    expect(await manager.services.settled('mysql')).toMatchObject({ running: 1, volumeNodeIds: [next.id] })
    expect(JSON.stringify(running()[0]!.config)).toContain('MARIADB_ROOT_PASSWORD_FILE')
    await follow(text, 'service rm')
    await Promise.all(manager.tasks.list().map(async ({ id }) => await manager.tasks.ended(id).catch(String)))
    await follow(text, 'service forget-volume mysql NODE', { NODE: next.id })
    expect([worker, next].map(({ engine }) => engine.volumes.has('leastwise-mysql'))).toEqual([true, true])
  })

  it('the console gives up a stopped update, or tries it again', async () => {
    const { manager, apply, settled, push, running } = await openContainerCluster()
    const stopUpdate = async (): Promise<string> => {
      await run(`service update db --image ${SECOND}`)
      await expect(settled()).rejects.toThrow()
      return await readConsole(manager, '/services/db')
    }
    const expectImage = async (content: string): Promise<void> => {
      await settled()
      expect(running().map(({ config }) => config.Image)).toEqual([imageOf(content)])
      expect(manager.services.list({ zone: 'api', secret: 'db' })).toHaveLength(1)
    }
    await apply({ zone: 'api', secrets: { db: 'db' } })
    await expectImage('first')
    await follow(await stopUpdate(), 'service rollback')
    await expectImage('first')
    const text = await stopUpdate()
    push('2', 'second')
    await follow(text, 'service restart')
    await expectImage('second')
  })
})

it('the page on a shared token replaces one machine', async () => {
  const { data, start, isEvicted, expectKept } = await openCluster()
  const text = page('../examples/shared-token/README.md')
  const [token = ''] = (await follow(text, 'token create worker --zone agents --label', { manager: data })).split('\n')
  const { id } = await start('node', { token })
  expect(await follow(text, 'node ls', { manager: data })).toMatch(new RegExp(`${id}.*agents.*machine=s44`))
  await follow(text, 'node rm', { manager: data, ID: id })
  expect(isEvicted(id)).toBe(true)
  await expectKept()
})

it('the token of the page on failures gives a machine its secrets again', async () => {
  const { start, read } = await openCluster()
  const [token = ''] = (await follow(page('operations/recovery.md'), 'token create', { ZONE: 'api' })).split('\n')
  expect(await read(await start('node', { token }))).toBe('amber')
})

it('the rule for pull requests has a zone of its own, and the console removes it', async () => {
  const { manager, show, expectKept } = await openCluster()
  const issuer = { 'https://token.actions.githubusercontent.com': 'https://127.0.0.1:1' }
  await follow(page('guides/joining.md'), 'join-rule create previews', issuer)
  const claims = { repository_id: '4711', event_name: 'pull_request_target' }
  expect(manager().joinRules.list()).toMatchObject([{ zone: 'previews', claims }])
  await follow(await show('/tokens'), 'join-rule rm')
  expect(manager().joinRules.list()).toEqual([])
  await expectKept()
})

it('the page on SPIFFE renews one node, and prints a CRL', async () => {
  const [{ bystander, soon, expectKept }, text] = [await openCluster(), page('guides/workload-identity.md')]
  await follow(text, 'node renew NODE', { NODE: bystander.id })
  await soon('the renewal', () => bystander.count('renewed') === 1)
  expect(await follow(text, 'cluster crl')).toContain('BEGIN X509 CRL')
  await expectKept()
})
