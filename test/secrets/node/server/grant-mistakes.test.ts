import { expect, it } from 'vitest'
import { openBesideMockCa } from '../mock-ca.ts'

it.each(['payload', 'data', 'spec', 'command', 'env'])('grant with %s says how to send a job', async (option) => {
  const { secrets, granted } = await openBesideMockCa()
  const granting = secrets.grant({ taskId: 'job', nodeId: 'a', files: {}, [option]: 'hunter2' })
  await expect(granting).rejects.toThrow(TypeError)
  await expect(granting).rejects.toThrow(new RegExp(`^(?!.*hunter2).*no option "${option}".*secrets\\.put.*job\\.json`))
  expect(await granted()).toEqual([])
})

it('grant with an invalid task id shows a valid one', async () => {
  const { grant } = await openBesideMockCa()
  await expect(grant('build #1', 'a')).rejects.toThrow('such as task-42')
})
