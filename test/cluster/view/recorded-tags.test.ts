import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { announcementTags, readAnnouncement } from '../../../src/cluster/view/index.ts';
import { announcements } from '../recorded/tags.ts';

describe('The released gossip tags', () => {
  for (const [announcement, tags] of announcements) {
    it(`are written and read: ${JSON.stringify(tags)}`, () => {
      assert.deepEqual(announcementTags(announcement), tags);
      // `selectsPools` changes the other tags, but has no tag of its own.
      const carried = Object.entries(announcement).filter(([name]) => name !== 'selectsPools');
      assert.deepEqual(readAnnouncement(tags), Object.fromEntries(carried));
    });
  }
});
