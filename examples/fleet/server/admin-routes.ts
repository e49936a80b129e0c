// What an administrator can do.
import type { FastifyInstance } from 'fastify'
import type { Fleet } from './blocks.ts'
import { addCustomer, changeSecret } from './customers.ts'
import { fieldOf, sendPage } from './forms.ts'
import { installCommand } from './install-command.ts'
import { addMachine, removeMachine, requireMachine } from './machines.ts'
import { readOverview } from './overview.ts'
import { overviewPage } from './overview-page.ts'
import { installPage, removalPage, rotationPage } from './pages.ts'

export function addAdminRoutes(app: FastifyInstance, fleet: Fleet, origin: string): void {
  app.get('/', async ({ query }, reply) => {
    const view = { search: fieldOf(query, 'search'), page: fieldOf(query, 'page'), done: fieldOf(query, 'done') }
    return await sendPage(reply, overviewPage(await readOverview(fleet), view))
  })

  app.post('/customers', async ({ body }, reply) => {
    await addCustomer(fleet, fieldOf(body, 'customer'), fieldOf(body, 'secret'))
    return await reply.redirect('/?done=customer', 303)
  })

  app.post('/secret', async ({ body }, reply) => {
    await changeSecret(fleet, fieldOf(body, 'customer'), fieldOf(body, 'secret'))
    return await reply.redirect('/?done=secret', 303)
  })

  // This answer is no redirect, because the token must not be in a URL, and cannot be read again.
  app.post('/machines', async ({ body }, reply) => {
    const name = fieldOf(body, 'name').trim()
    const customer = fieldOf(body, 'customer')
    const joinToken = await addMachine(fleet, name, customer)
    return await sendPage(reply, installPage(name, installCommand(origin, customer, joinToken)))
  })

  app.get('/machines/:tokenId/remove', async ({ params }, reply) => {
    const machine = await requireMachine(fleet, fieldOf(params, 'tokenId'))
    return await sendPage(reply, removalPage(machine))
  })

  app.post('/machines/:tokenId/remove', async ({ params }, reply) => {
    await removeMachine(fleet, fieldOf(params, 'tokenId'))
    return await reply.redirect('/?done=removal', 303)
  })

  app.get('/rotation', async (_request, reply) => await sendPage(reply, rotationPage()))

  app.post('/rotation', async (_request, reply) => {
    await fleet.ca.rotateRoot()
    return await reply.redirect('/', 303)
  })
}
