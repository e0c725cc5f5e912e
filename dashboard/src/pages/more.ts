/* SPDX-License-Identifier: MIT
 *
 * All pages except the overview, as one module. app.tsx loads it later, so that the overview
 * appears sooner. */
import type { ComponentType } from 'preact';
import { Archive } from './Archive.tsx';
import { Configuration } from './Configuration.tsx';
import { Console } from './Console.tsx';
import { Encryption } from './Encryption.tsx';
import { Items } from './Items.tsx';
import { Jobs } from './Jobs.tsx';
import { LoadTests } from './LoadTests.tsx';
import { Metadata } from './Metadata.tsx';
import { MockDataPage } from './MockData.tsx';
import { Partitions } from './Partitions.tsx';
import { Plugins } from './Plugins.tsx';
import { Requests } from './Requests.tsx';
import { Storage } from './Storage.tsx';
import { Tables } from './Tables.tsx';
import { Users } from './Users.tsx';

export const PAGES: Record<string, ComponentType> = {
  metadata: Metadata,
  storage: Storage,
  tables: Tables,
  partitions: Partitions,
  jobs: Jobs,
  archive: Archive,
  encryption: Encryption,
  requests: Requests,
  items: Items,
  console: Console,
  mockdata: MockDataPage,
  load: LoadTests,
  configuration: Configuration,
  plugins: Plugins,
  users: Users,
};
