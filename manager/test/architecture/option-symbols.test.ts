import { dangerouslyExposeManagerToTheInternet } from '@leastwise/mtls/listen-address.ts'
import * as cluster from 'leastwise'
import * as etcd from 'leastwise/etcd'
import { acceptRolledBackLog } from 'leastwise/raftlog/parts'
import { allowClearText } from 'leastwise/raftlog-etcd/node'
import { describe, expect, it } from 'vitest'

describe('the package leastwise', () => {
  it('exports the symbol of an option beside the function that takes it', () => {
    expect(cluster).toMatchObject({ dangerouslyExposeManagerToTheInternet })
    expect(etcd).toMatchObject({ acceptRolledBackLog, allowClearText })
  })
})
