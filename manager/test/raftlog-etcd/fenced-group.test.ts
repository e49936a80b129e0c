import { expect, it } from 'vitest'
import { readAll, utf8 } from '../../../test/blocks/log/support/log-support.ts'
import { testCluster } from './etcd-support.ts'

const call = { signal: new AbortController().signal }

it('what a former leader appends does not slip in with what the present one does', async () => {
  const log = await testCluster().create()
  const former = await log.campaign({ name: 'scheduler', ...call })
  // It has not heard yet that another one leads.
  const unaware = { ...former, signal: call.signal }
  await former.resign()
  const present = await log.campaign({ name: 'scheduler', ...call })
  const appended = await Promise.allSettled([
    log.append([utf8('first')], { fence: present }),
    log.append([utf8('second')], { fence: present }),
    log.append([utf8('late')], { fence: unaware }),
  ])
  expect(appended[2]).toMatchObject({ status: 'rejected', reason: { code: 'LEADERSHIP_LOST' } })
  const texts = (await readAll(log)).map((entry) => entry.split(':')[2])
  expect(texts.slice(0, 2)).toEqual(['first', 'second'])
  expect(texts).not.toContain('late')
  await present.resign()
})
