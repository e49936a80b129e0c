import { readFileSync, writeFileSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { createUnlockKey } from 'leastwise'
import { describe, expect, it, vi } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import * as memoryNode from '../../../packages/cluster/src/testing/memory-node.ts'
import { ISSUER, signer } from '../../cluster/support/join-rule-rig.ts'
import { operate } from '../../cluster/support/operator-command.ts'
import { DAY_MS, MINUTE_MS } from '../../manager/nodes/restore/restore-bed.ts'
import { follow, openCluster, run, VIEWS } from './support.ts'

describe.each(VIEWS)('the hint of %s', (view) => {
  it('removes a lost worker, and keeps its service', async () => {
    const { bed, manager, openShop, cure, isEvicted } = await openCluster(view)
    const { worker } = await openShop()
    await manager().tasks.create({ handler: 'shop', spec: {} })
    await bed.advance(1000)
    bed.disconnect(worker.agent)
    await bed.advance(MINUTE_MS)
    await cure('cannot be reached', 'node rm', { NODE: worker.id })
    expect([isEvicted(worker.id), manager().services.list()]).toMatchObject([true, [{ name: 'shop' }]])
  })

  it('approves one of two machines with one identity, and keeps its zone', async () => {
    const { join, start, problem, cure, soon, isReady, read } = await openCluster(view)
    using disks = vi.spyOn(memoryNode, 'createEmptyInMemoryNodeState')
    const node = await join('node')
    disks.mockReturnValueOnce({ ...(disks.mock.results[0]!.value as memoryNode.InMemoryNodeState) })
    const twin = await start('twin')
    await problem('Two machines')
    await twin.agent.close()
    await cure('Two machines', 'node approve', { NODE: node.id })
    await soon('the return', () => isReady(node))
    expect(await read(node)).toBe('amber')
  })

  it('revokes a token that ends, and keeps its nodes', async () => {
    const { bed, manager, start, cure, read } = await openCluster(view)
    const { id, token } = await manager().tokens.create({
      role: 'worker',
      zone: 'api',
      uses: 5,
      lifetimeMs: 2 * DAY_MS,
    })
    const node = await start('node', { token })
    await bed.advance(1.7 * DAY_MS)
    await cure('in use will expire', 'token revoke', { ID: id })
    await expect(start('late', { token })).rejects.toThrowCode('JOIN_TOKEN_REJECTED')
    expect(await read(node)).toBe('amber')
  })

  it('replaces the keys that were on a disk before autolock', async () => {
    const { manager, restart, cure, join } = await openCluster(view)
    await restart({ trustDomain: 'shop.example', issuer: 'https://127.0.0.1' })
    await run('identity grant shop --zone api')
    await (await join('node')).agent.identity('shop')
    const grants = await run('identity ls --json')
    await manager().autolock.on({ unlockKey: createUnlockKey() })
    await cure('The keys for tasks', 'oidc rotate')
    await cure('The root key was', 'root rotate')
    expect(await run('identity ls --json')).toBe(grants)
  })

  it('closes a join rule, and keeps its limits', async () => {
    const [{ manager, warning, problem }, keys] = [await openCluster(view), joinPath(tempDir(), 'keys')]
    writeFileSync(keys, signer.keys)
    const limits = '--github-repository-id 4711 --claim environment=live --zone ci --max-nodes 2'.split(' ')
    const OPTIONS = ['--issuer', ISSUER, '--keys', keys, ...limits]
    await run('join-rule create ci OPTIONS', { OPTIONS })
    const hint = await problem('GitHub jobs')
    await follow(hint, 'join-rule rm', { NAME: 'ci' })
    await follow(hint, 'join-rule create', { NAME: 'ci', OPTIONS: [...OPTIONS, '--claim', 'event_name=push'] })
    expect(await warning('join-rules-open')).toBeUndefined()
    expect(manager().joinRules.list()).toMatchObject([{ zone: 'ci', maxNodes: 2, claims: { environment: 'live' } }])
  })

  it('continues a rotation with the value that the source gets', requires('tmpfs'), async () => {
    const [{ join, cure, read }, source] = [await openCluster(view), joinPath(tempDir(), 'source')]
    await operate(['secret', 'rotate', 'db', '--with', 'false'], 'birch')
    await cure('values are valid', 'secret rotate', {
      NAME: 'db',
      COMMAND: `cp "$LEASTWISE_SECRETS_DIR/next" '${source}'`,
    })
    expect(await read(await join('node'))).toBe(readFileSync(source, 'utf8'))
  })
})

it('the hint that undoes a rotation keeps the former value', requires('tmpfs'), async () => {
  const { join, cure, read } = await openCluster()
  await operate(['secret', 'rotate', 'db', '--with', 'false'], 'birch')
  await cure('values are valid', 'secret rotate NAME --back', { NAME: 'db' })
  expect(await read(await join('node'))).toBe('amber')
})

it('root status says how to begin a rotation, and how to return to the root of an absent node', async () => {
  const { join, start, soon, read, problem, expectKept } = await openCluster()
  const readRoot = async () => (JSON.parse(await run('ca info --json')) as { certificate: string }).certificate
  const former = await readRoot()
  await (await join('absent')).agent.close()
  await follow(await run('root status'), 'root rotate')
  await follow(await follow(await problem('2 of 3'), 'root status'), 'root abort')
  const absent = await start('absent')
  await soon('the end', async () => (await run('root status')).includes('no root rotation'))
  expect([await readRoot(), await read(absent)]).toEqual([former, 'amber'])
  await expectKept()
})

describe('the hint of the console', () => {
  it.each([
    ['will expire', 9],
    ['has expired', 11],
  ])('replaces a value that %s, and keeps its zone', async (words, minutes) => {
    const { bed, manager, join, cure, read } = await openCluster('console')
    await manager().secrets.update('db', 'birch', { expiresInMs: 10 * MINUTE_MS })
    await bed.advance(minutes * MINUTE_MS)
    await cure(words, 'secret update', { FILE: 'cedar' })
    expect([await read(await join('node')), manager().secrets.inspect('db').zones]).toEqual(['cedar', ['api']])
  })

  it('removes an unused secret, ends a drain, and approves an expired node', async () => {
    const { bed, manager, join, start, cure, show, read } = await openCluster('console')
    await run('secret create unused < value')
    await cure('not in use', 'secret rm')
    const { id, agent } = await join('node')
    await manager().nodes.drain(id)
    await follow(await show(`/nodes/${id}`), 'node undrain')
    expect(await show(`/nodes/${id}`)).not.toContain('is drained')
    await agent.close()
    await bed.advance(100 * DAY_MS)
    const starting = start('node')
    await cure('for approval', 'node approve')
    await bed.advance(5 * MINUTE_MS)
    expect(await read(await starting)).toBe('amber')
    expect(manager().nodes.inspect(id)).toMatchObject({ state: 'ready', labels: { name: 'node' } })
  })

  it('lets a worker join the zone that has none', async () => {
    const { bed, manager, openShop, problem, start, show, soon } = await openCluster('console')
    await (await openShop()).worker.agent.close()
    await bed.advance(5 * MINUTE_MS)
    expect(await follow(await problem('does not run'), 'service inspect')).toContain('shop')
    const [token = ''] = (await follow(await problem('can take tasks'), 'token create')).split('\n')
    const { id, agent } = await start('node', { token })
    agent.run('shop', () => undefined)
    await soon('the end', async () => !(await show('/')).includes('can take tasks'))
    expect(manager().nodes.inspect(id).zone).toBe('api')
  })
})
