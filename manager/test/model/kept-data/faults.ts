import { expect } from 'vitest'
import { type Database, tagOf } from './database.ts'

/** A fault, with the operator's answer to it. It begins with a running copy, and the service must settle after it. */
type Fault = (database: Database) => Promise<void>

/** Ends the copy, and waits for its successor. */
async function crash({ cluster }: Database): Promise<void> {
  const [copy] = cluster.running()
  copy!.exit(1)
  await cluster.next(copy!)
}

async function update({ cluster, model, apply }: Database): Promise<void> {
  model.image = model.image === 'first' ? 'second' : 'first'
  await apply()
  await cluster.settled()
}

/** An update that cannot go on must leave the old copy able to restart. */
const failUpdate =
  (image: string): Fault =>
  async (database) => {
    await database.apply({ image: tagOf(image) })
    await expect(database.cluster.settled()).rejects.toMatchObject({ code: 'SERVICE_UPDATE_STOPPED' })
    await crash(database)
    await database.apply()
  }

/** Takes the volumes of the copy away in the moment of a crash. The service must wait, and say how to go on. */
const loseVolume =
  (loss: 'pruned' | 'replaced', answer: 'bring back' | 'forget'): Fault =>
  async ({ cluster, model, home }) => {
    const { engine, id } = home()
    const volumes = new Map(engine.volumes)
    const [copy] = cluster.running()
    engine.volumes.clear()
    for (const name of loss === 'replaced' ? volumes.keys() : [])
      engine.volumes.set(name, { 'leastwise.volume': `other-${copy!.config.Labels['leastwise.task'] ?? ''}` })
    copy!.exit(1)
    await cluster.reason(`service forget-volume db ${id}`)
    expect(cluster.running(), 'copies without their volume').toEqual([])
    if (answer === 'bring back') for (const [name, labels] of volumes) engine.volumes.set(name, labels)
    else {
      model.rows = 0
      await cluster.manager.services.forgetVolume('db', id)
    }
  }

const restoreUnderNewerCopy =
  (end: 'after' | 'never'): Fault =>
  async (database) => {
    const { cluster, apply } = database
    const restore = await cluster.backUp()
    await update(database)
    const [copy] = cluster.running()
    await restore()
    await cluster.reason('newer than the restored backup, and keeps running')
    if (end === 'after') {
      copy!.exit(1)
      await cluster.reason('newer than the restored backup, and has ended')
    }
    await apply()
  }

export const FAULTS: Readonly<Record<string, Fault>> = {
  update,
  'update to a missing image': failUpdate('missing'),
  'update to an image with another VOLUME': failUpdate('moved'),
  'crash while an update waits': async (database) => {
    await database.apply({ zone: 'typo' })
    await crash(database)
    await database.apply()
  },
  'prune the volume, and bring it back': loseVolume('pruned', 'bring back'),
  'prune the volume, and forget it': loseVolume('pruned', 'forget'),
  'replace the volume, and bring it back': loseVolume('replaced', 'bring back'),
  'restore under a newer copy': restoreUnderNewerCopy('never'),
  'restore under a newer copy that then ends': restoreUnderNewerCopy('after'),
  'remove and create the service while its worker is away': async ({ cluster, home, apply, options }) => {
    const worker = home()
    await worker.close()
    await cluster.manager.services.remove('db')
    await apply()
    await cluster.reason(`its data is on the node ${worker.id}`)
    worker.close = (await worker.open(options)).close
  },
  'scale to 0 and back during a drain': async ({ cluster, home, apply }) => {
    const { id } = home()
    await cluster.manager.nodes.drain(id)
    await apply({ replicas: 0 })
    await cluster.settled()
    await apply()
    await cluster.reason('which is drained')
    await cluster.manager.nodes.undrain(id)
  },
}
