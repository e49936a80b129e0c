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
