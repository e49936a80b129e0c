import { expect, it } from 'vitest'
import { openBesideMockCa } from '../../../worker/mock-ca.ts'

it.each(['payload', 'data', 'spec', 'command', 'env'])(
  'grant with %s is refused, and quotes no value',
  async (option) => {
    const { secrets, granted } = await openBesideMockCa()
    const granting = secrets.grant({ taskId: 'job', nodeId: 'a', files: {}, [option]: 'hunter2' })
    await expect(granting).rejects.toThrow(TypeError)
    await expect(granting).rejects.toThrow(new RegExp(`^(?!.*hunter2).*no option "${option}"`))
    expect(await granted()).toEqual([])
  },
)

it('grant with an invalid task id shows a valid one', async () => {
  const { grant } = await openBesideMockCa()
  await expect(grant('build #1', 'a')).rejects.toThrow('such as task-42')
})

it.each(['job\n', 'job\r\n', ' job', ''])('release refuses the id %j, which grant would refuse', async (taskId) => {
  const { secrets, grant, granted } = await openBesideMockCa()
  await grant('job', 'a')
  await expect(secrets.release(taskId)).rejects.toThrowCode('ID_INVALID')
  await secrets.release('absent')
  expect(await granted()).toHaveLength(1)
})
