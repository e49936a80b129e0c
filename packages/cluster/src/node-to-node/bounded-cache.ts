// The only import of this library in the package.
export { LRUCache } from 'lru-cache'
