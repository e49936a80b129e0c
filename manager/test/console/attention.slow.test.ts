import { createTestbed } from 'leastwise/testing'
import { expect, it, onTestFinished } from 'vitest'
import { until } from '../../../test/support/until.ts'
import { createPageReader } from './page-text.ts'

async function openCluster() {
  const bed = createTestbed()
  onTestFinished(bed.close)
  const manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
  async function join(name: string) {
    const { token } = await manager.tokens.create({ role: 'worker' })
    const node = await bed.openNode({ directory: name, name, managers: [manager.address], token })
    await until('the host name', () => manager.nodes.inspect(node.id).host === name)
    return node
  }
  return { bed, manager, join, read: createPageReader(manager, bed.now) }
}

it('the overview names an idle worker that has stopped, and links to it', async () => {
  const { bed, manager, join, read } = await openCluster()
  const [present, absent] = [await join('present'), await join('absent')]
  expect((await read('/')).text).toContain('Nothing needs attention')

  await absent.close()
  await bed.advance(85_000)
  await until('the absence', () => manager.nodes.inspect(absent.id).state !== 'ready')
  await until('the other worker', () => manager.nodes.inspect(present.id).state === 'ready')
  const { text, html } = await read('/')
  expect(text).not.toContain('Nothing needs attention')
  expect(text).toContain('1 worker does not answer: absent')
  expect(html).toContain(`/nodes/${absent.id}"`)
  // Another worker may have the same host name.
  expect(text).toMatch(new RegExp(`absent \\( ?${absent.id} ?\\)`))

  const nodePage = (await read(`/nodes/${absent.id}`)).text
  expect(nodePage).toContain('The node does not answer.')
  expect(nodePage).toContain(`node rm ${absent.id}`)
  expect((await read(`/nodes/${present.id}`)).text).not.toContain('Needs attention')
})

it.each(['Xk3vQ9pLm2Zr8Tn4', 'hunter2'])('no page shows the value %s that was given as a program', async (value) => {
  const { manager, join, read } = await openCluster()
  const node = await join('web')
  node.run('work', () => undefined)
  await manager.secrets.create({ name: 'db-password', value })
  const secrets = { db: 'db-password' }
  const task = await manager.tasks.create({ command: [value], secrets, nodeId: node.id })
  await manager.services.apply({ name: 'shop', command: [value], secrets })
  await manager.services.apply({ name: 'mail', command: ['/bin/mailer'] })

  const routes = ['/tasks', `/tasks/${task.id}`, `/nodes/${node.id}`, '/services', '/services/shop']
  for (const route of [...routes, '/', '/secrets/db-password', '/audit']) {
    const { status, html, text } = await read(route)
    expect(status, route).toBe(200)
    expect(html, route).not.toContain(value)
    if (routes.includes(route)) expect(text, route).toContain('***')
  }
  expect((await read('/services')).text).toContain('/bin/mailer')
})

it.each(['removed', 'replaced'])('a value that was given as a program stays masked after it is %s', async (change) => {
  const { manager, join, read } = await openCluster()
  const value = 'hunter2'
  const node = await join('web')
  node.run('work', () => undefined)
  await manager.secrets.create({ name: 'db-password', value })
  const task = await manager.tasks.create({ command: [value], nodeId: node.id })
  await manager.services.apply({ name: 'shop', command: [value] })
  if (change === 'removed') await manager.secrets.remove('db-password')
  else await manager.secrets.update('db-password', 'another value')
  const expectMasked = async (): Promise<void> => {
    for (const route of ['/tasks', `/tasks/${task.id}`, `/nodes/${node.id}`, '/services', '/services/shop', '/audit'])
      expect((await read(route)).html, route).not.toContain(value)
  }
  await expectMasked()

  // These changes give the service further records.
  await manager.services.apply({ name: 'shop', command: [value], replicas: 2 })
  await manager.services.apply({ name: 'shop', command: [value, 'an argument'] })
  await expectMasked()

  await manager.services.apply({ name: 'shop', command: ['/bin/shop'] })
  expect((await read('/services')).text).toContain('/bin/shop')
  await expectMasked()
})

it('a new service shows its program, although a removed one of that name had a masked program', async () => {
  const { manager, read } = await openCluster()
  await manager.secrets.create({ name: 'db-password', value: 'hunter2' })
  await manager.services.apply({ name: 'shop', command: ['hunter2'] })
  await manager.services.remove('shop')
  await manager.services.apply({ name: 'shop', command: ['/bin/shop'] })
  await manager.services.apply({ name: 'shop', command: ['/bin/shop'], replicas: 2 })
  expect((await read('/services')).text).toContain('/bin/shop')
})
