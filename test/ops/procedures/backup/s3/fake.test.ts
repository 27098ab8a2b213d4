import { fakeS3, PAGE_KEYS } from '../../../../support/s3/fake.ts'
import { test, useBackend } from './scenarios.ts'

useBackend(fakeS3(), PAGE_KEYS)

test.run()
