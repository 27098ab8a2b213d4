// A store's file opened for inspection: changes stay in memory, and the data file is never written.

import { DurableStore } from '../durable-store.ts'
import { LmdbBase } from './base.ts'
import { FORMAT, type LmdbFile, mapBytesFor, openLmdbFile } from './file.ts'
import { Layers } from './layers.ts'

export class ReadOnlyStore extends DurableStore<Layers> {
  private readonly file: LmdbFile

  constructor(dir: string) {
    const file = openLmdbFile({ dir, mapBytes: mapBytesFor(dir), isReadOnly: true })
    const [format, state] = ['format', 'state'].map(key => Number(file.meta.getBinary(key) ?? 0))
    if (format !== FORMAT) throw new Error(`its store has format ${format}, not ${FORMAT}`)
    const number = state === 1 ? 1 : 0
    super(new Layers(number, new LmdbBase(file, number)))
    this.file = file
  }

  get sizeBytes(): number {
    return this.current.bytes
  }

  flush(): Promise<void> {
    return Promise.reject(new Error('the store is read-only'))
  }

  close(): Promise<void> {
    return this.file.root.close()
  }

  protected emptyState(): Layers {
    return new Layers(0, null)
  }
}
