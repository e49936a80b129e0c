// Loads the core of @coaty/consensus.raft, a port of etcd's Raft. That core takes one constant from the package's
// controller, which needs MQTT and a native SQLite. So the controller is replaced by the constant.

import { createRequire } from 'node:module'
import type * as NodeModule from '@coaty/consensus.raft/ported/node.js'
import type * as RaftModule from '@coaty/consensus.raft/ported/raft.js'
import type * as MessageModule from '@coaty/consensus.raft/ported/raftpb/raft.pb.js'
import type * as RawNodeModule from '@coaty/consensus.raft/ported/rawnode.js'
import type * as StorageModule from '@coaty/consensus.raft/ported/storage.js'

const require = createRequire(import.meta.url)
const controller = require.resolve('@coaty/consensus.raft/non-ported/raft-controller.js')
require.cache[controller] = { id: controller, loaded: true, exports: { emptyRaftData: null } } as NodeJS.Module
const load = (file: string) => require(`@coaty/consensus.raft/ported/${file}.js`)

export const { RaftConfig }: typeof RaftModule = load('raft')
export const { RawNode }: typeof RawNodeModule = load('rawnode')
export const { SnapshotStatus }: typeof NodeModule = load('node')
export const { ErrCompacted, ErrUnavailable }: typeof StorageModule = load('storage')

const messages: typeof MessageModule = load('raftpb/raft.pb')
export const { ConfChange, ConfChangeType, ConfState, Entry, EntryType, HardState } = messages
export const { Message, MessageType, Snapshot, SnapshotMetadata } = messages

export type Entry = MessageModule.Entry
export type Message = MessageModule.Message
export type Snapshot = MessageModule.Snapshot
export type Ready = NodeModule.Ready
export type Storage = StorageModule.Storage
