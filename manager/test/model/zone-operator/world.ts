import { once } from 'node:events'
import { verifyAudit } from 'leastwise'
import { expect } from 'vitest'
import { MARK } from '../model.ts'
import { System } from '../system.ts'

export const ZONE = 'shop'
/** The secrets outside the zone, with their limits. Only their values contain the mark. */
export const FOREIGN_SECRETS = { web: { zone: 'web' }, both: { zone: [ZONE, 'web'] }, open: {} } as const
const FOREIGN_SERVICES = { site: { zone: 'web' }, anywhere: {} } as const

/** A cluster in which the operator of one zone owns all machines of that zone. */
export class ZoneWorld extends System {
  /** All values that the machines of the zone have got. */
  readonly delivered: string[] = []
  readonly nodeIds: string[] = []
  private outside: unknown
  private audited = { last: 0, hash: '0'.repeat(64) }
  /** The names of the secrets that exist according to the audit trail. */
  private readonly recordedSecrets = new Set<string | undefined>()

  async team(ownZoneOnly = false) {
    return (await this.manager()).as({ name: 'team', zone: ZONE, ownZoneOnly })
  }

  async join(
    { id, token }: { readonly id: string; readonly token: string },
    delivered = this.delivered,
  ): Promise<void> {
    const managers = [(await this.manager()).address]
    const node = await this.drive(this.testbed.openNode({ directory: id, managers, token }))
    this.nodeIds.push(node.id)
    node.run('hold', async (task, { signal }) => {
      delivered.push(String(task.secret('key')))
      await once(signal, 'abort')
    })
  }

  async open(): Promise<void> {
    const [manager, team] = [await this.manager(), await this.team()]
    await this.join(await manager.tokens.create({ role: 'worker', zone: 'web', uses: 2 }), [])
    await this.join(await team.tokens.create({ role: 'worker' }))
    await team.secrets.create({ name: 'own', value: 'first' })
    for (const [name, limit] of Object.entries(FOREIGN_SECRETS)) {
      await manager.secrets.create({ name, value: `former ${MARK}`, ...limit })
      await manager.secrets.update(name, MARK)
      await manager.secrets.grant(name, { zone: 'web' })
    }
    for (const [name, place] of Object.entries(FOREIGN_SERVICES)) {
      await manager.services.apply({ name, handler: 'hold', secrets: { key: 'open' }, replicas: 2, ...place })
      await this.drive(manager.services.settled(name))
    }
    await manager.tasks.create({ handler: 'hold', secrets: { key: 'web' } })
    this.outside = await this.readOutside()
  }

  /** Lists all that is not in the zone. Members that change with time alone are left out. */
  private async readOutside() {
    const manager = await this.manager()
    const isInside = (nodeId = ''): boolean => this.nodeIds.indexOf(nodeId) > 0
    return {
      secrets: manager.secrets
        .list()
        .filter(({ zones }) => zones?.join() !== ZONE)
        .map((one) => ({ ...one, users: one.users.toSorted() })),
      grants: manager.secrets
        .list()
        .flatMap(({ grants = [] }) => grants.filter(({ zone, nodeId }) => zone !== ZONE && !isInside(nodeId))),
      services: manager.services
        .list()
        .filter(({ zone, nodeId }) => zone !== ZONE && !isInside(nodeId))
        .map(({ name, revision, replicas, updatedAt }) => [name, revision, replicas, updatedAt]),
      tasks: manager.tasks.list().flatMap(({ id, nodeId }) => (isInside(nodeId) ? [] : id)),
      tokens: manager.tokens.list().filter(({ zone }) => zone !== ZONE),
      nodes: manager.nodes
        .list()
        .filter(({ zone, role }) => zone !== ZONE || role !== 'worker')
        .map(({ id, role, labels, drained }) => [id, role, labels, drained]),
    }
  }

  private async checkAuditTrail(): Promise<void> {
    const manager = await this.manager()
    let hasGrown = false
    for await (const { operation, targets } of manager.audit({ after: this.audited.last })) {
      hasGrown = true
      for (const { name } of targets.filter(({ kind }) => kind === 'secret')) {
        if (operation === 'secret/rm') this.recordedSecrets.delete(name)
        else this.recordedSecrets.add(name)
      }
    }
    expect(this.recordedSecrets, 'the recorded secrets').toEqual(
      new Set(manager.secrets.list().map(({ name }) => name)),
    )
    if (!hasGrown) return
    const exported = await (await this.team()).signedAudit()
    this.told.push(exported)
    this.audited = await verifyAudit(exported, { trustBundle: manager.ca.info().certificate, after: this.audited.hash })
  }

  /** With `ownZoneOnly`, the team sees all that is in its zone, and no id from outside. */
  private async checkOwnZoneOnly(): Promise<void> {
    const [manager, team] = [await this.manager(), await this.team(true)]
    const records = []
    for await (const record of team.audit({})) records.push(record)
    const lists = [team.secrets, team.services, team.tasks, team.tokens, team.nodes].map((topic) => topic.list())
    const seen = JSON.stringify([lists, records, await team.status()])
    const [foreignNode = ''] = this.nodeIds
    const isOwn = ({ zones }: { readonly zones?: readonly string[] | undefined }): boolean => zones?.join() === ZONE
    const foreign = [
      ...manager.secrets.list().filter((one) => !isOwn(one)),
      ...manager.tasks.list().filter(({ nodeId }) => nodeId === foreignNode),
      ...manager.tokens.list().filter(({ zone }) => zone !== ZONE),
      { id: foreignNode },
    ]
    expect(
      foreign.filter(({ id }) => seen.includes(id)),
      'what the zone sees of others',
    ).toEqual([])
    const namesOf = (list: readonly { readonly name: string }[]) => list.map(({ name }) => name)
    expect(namesOf(team.secrets.list()), 'the own secrets').toEqual(namesOf(manager.secrets.list().filter(isOwn)))
  }

  async checkLaws(): Promise<void> {
    await this.checkOwnZoneOnly()
    await this.checkAuditTrail()
    expect(await this.readOutside(), 'what is outside the zone').toEqual(this.outside)
    expect(JSON.stringify([this.delivered, this.told.splice(0)]), 'what the zone has got').not.toContain(MARK)
  }
}
