/**
 * The changes that patch-leveldb.js makes to the LevelDB 1.20 in classic-level 3.0.0. docs/internals/dependencies.md gives
 * the reasons. An edit replaces the text `before`, which must occur in its file exactly once, or `count` times.
 */

/** Increase this with every change, together with the version that src/storage expects, so that nodes detect older builds. */
export const PATCH_VERSION = '3';

const DB_IMPL = 'db/db_impl.cc';
const VERSION_SET = 'db/version_set.cc';
const ENV_POSIX = 'util/env_posix.cc';

const replace = (file, before, after, count = 1) => ({ file, before, after, count });
const insertBefore = (file, anchor, code) => replace(file, anchor, `${code}\n${anchor}`);
const insertAfter = (file, anchor, code) => replace(file, anchor, `${anchor}\n${code}`);

/** A node reads these properties to identify the build. Release 0.15.0 reads only `lookup-compaction`. */
const identifyBuild = [
  insertAfter(
    DB_IMPL,
    'in.remove_prefix(prefix.size());',
    `if (in == "lookup-compaction") { value->assign("off"); return true; }
     if (in == "lumesh-patch") { value->assign("${PATCH_VERSION}"); return true; }`,
  ),
];

/** DBImpl::Get no longer counts a lookup against the first table that it has searched in vain. */
const disableLookupCompaction = [replace(DB_IMPL, 'have_stat_update = true;', '')];

/**
 * A compaction keeps all versions of a key in one table. LevelDB ends a table as soon as it is large enough, or overlaps too
 * much of the level below it (ShouldStopBefore). Both conditions now set a flag, and the table ends before the next key.
 */
const keepVersionsTogether = [
  insertAfter(DB_IMPL, 'bool has_current_user_key = false;', 'bool output_is_full = false;'),
  replace(
    DB_IMPL,
    `if (compact->compaction->ShouldStopBefore(key) &&
        compact->builder != NULL) {`,
    `if (compact->compaction->ShouldStopBefore(key) && compact->builder != NULL) output_is_full = true;
     const bool is_older_version = output_is_full && has_current_user_key && ParseInternalKey(key, &ikey) &&
         user_comparator()->Compare(ikey.user_key, current_user_key) == 0;
     if (output_is_full && !is_older_version) {
       output_is_full = false;`,
  ),
  replace(
    DB_IMPL,
    `compact->compaction->MaxOutputFileSize()) {
        status = FinishCompactionOutputFile(compact, input);
        if (!status.ok()) {
          break;
        }`,
    `compact->compaction->MaxOutputFileSize()) {
        output_is_full = true;`,
  ),
];

/**
 * A compaction that takes a table also takes the following tables that begin with its last key, because they hold older
 * versions of that key. Every compaction passes through SetupOtherInputs, which selects four lists of tables. A trivial move
 * needs a single input, so it becomes an ordinary compaction.
 */
const compactSplitsTogether = [
  insertBefore(
    VERSION_SET,
    'void VersionSet::SetupOtherInputs(Compaction* c) {',
    `static void AddOlderVersions(const InternalKeyComparator& icmp, const std::vector<FileMetaData*>* levels, int level,
                                 std::vector<FileMetaData*>* inputs) {
       // In level 0, the inputs already include every table that shares a key with them.
       if (level == 0 || inputs->empty()) return;
       // In the other levels, the tables are sorted, and the inputs are consecutive tables in the same order.
       const std::vector<FileMetaData*>& tables = levels[level];
       size_t next = std::find(tables.begin(), tables.end(), inputs->back()) - tables.begin() + 1;
       while (next < tables.size() &&
              icmp.user_comparator()->Compare(tables[next]->smallest.user_key(), inputs->back()->largest.user_key()) == 0) {
         inputs->push_back(tables[next++]);
       }
     }`,
  ),
  // Without the older versions, the upper input would move the newest version below them.
  insertAfter(
    VERSION_SET,
    'const int level = c->level();',
    'AddOlderVersions(icmp_, current_->files_, level, &c->inputs_[0]);',
  ),
  // Without them, the lower input would lose a deletion marker that still hides them.
  insertAfter(
    VERSION_SET,
    'current_->GetOverlappingInputs(level+1, &smallest, &largest, &c->inputs_[1]);',
    'AddOlderVersions(icmp_, current_->files_, level + 1, &c->inputs_[1]);',
  ),
  // LevelDB then tries a larger upper input, and uses it if the lower input stays the same.
  insertAfter(
    VERSION_SET,
    'current_->GetOverlappingInputs(level, &all_start, &all_limit, &expanded0);',
    'AddOlderVersions(icmp_, current_->files_, level, &expanded0);',
  ),
  insertBefore(
    VERSION_SET,
    'if (expanded1.size() == c->inputs_[1].size()) {',
    'AddOlderVersions(icmp_, current_->files_, level + 1, &expanded1);',
  ),
];

/**
 * After a failed write, CompactRange withdraws its request without waiting for the compaction in progress. That compaction
 * no longer dereferences the null pointer that remains. LevelDB accepts no further request after such a failure.
 */
const surviveWithdrawnCompaction = [
  replace(
    DB_IMPL,
    `if (is_manual) {
    ManualCompaction* m = manual_compaction_;
    if (!status.ok()) {`,
    `if (is_manual && manual_compaction_ != NULL) {
    ManualCompaction* m = manual_compaction_;
    if (!status.ok()) {`,
  ),
];

/** Child processes inherit no files, so they cannot keep a deleted log on disk. For fopen, the mode "e" means O_CLOEXEC. */
const closeFilesOnExec = [
  replace(ENV_POSIX, 'O_RDONLY', 'O_RDONLY | O_CLOEXEC', 3),
  replace(ENV_POSIX, 'O_RDWR', 'O_RDWR | O_CLOEXEC'),
  replace(ENV_POSIX, 'fopen(fname.c_str(), "r")', 'fopen(fname.c_str(), "re")'),
  replace(ENV_POSIX, 'fopen(fname.c_str(), "w")', 'fopen(fname.c_str(), "we")', 2),
  replace(ENV_POSIX, 'fopen(fname.c_str(), "a")', 'fopen(fname.c_str(), "ae")'),
];

/**
 * Before it records a change, LevelDB replaces a manifest that mostly lists deleted tables. The replacement describes the same
 * state and gets the same name, so a crash can leave either file. The sync of the change also syncs the directory, as it does
 * for any file whose name begins with MANIFEST, and only then does LevelDB delete the files that the change makes obsolete.
 *
 * The mutex is not held here, but only this thread changes the members that the code reads. Windows cannot replace an open file.
 */
const limitManifest = [
  insertBefore(
    VERSION_SET,
    '// Write new record to MANIFEST log',
    `#ifndef _WIN32
     uint64_t manifest_bytes = 0, live_bytes = 0;
     for (int level = 0; level < config::kNumLevels; level++) {
       for (const FileMetaData* table : current_->files_[level]) {
         live_bytes += 20 + table->smallest.Encode().size() + table->largest.Encode().size();
       }
     }
     const std::string manifest = DescriptorFileName(dbname_, manifest_file_number_), draft = manifest + ".new";
     WritableFile* draft_file;
     if (new_manifest_file.empty() && env_->GetFileSize(manifest, &manifest_bytes).ok() &&
         manifest_bytes > 16384 + 4 * live_bytes && env_->NewWritableFile(draft, &draft_file).ok()) {
       VersionEdit counters;
       counters.SetLogNumber(log_number_);
       counters.SetPrevLogNumber(prev_log_number_);
       counters.SetNextFile(edit->next_file_number_);
       counters.SetLastSequence(edit->last_sequence_);
       std::string record;
       counters.EncodeTo(&record);
       log::Writer* draft_log = new log::Writer(draft_file);
       // If the draft cannot be written, the old file stays in use, and the next change tries again.
       if (WriteSnapshot(draft_log).ok() && draft_log->AddRecord(record).ok() && draft_file->Sync().ok()) {
         // A rename can take effect although it reports an error, so an error must stop all writes.
         s = env_->RenameFile(draft, manifest);
         if (s.ok()) {
           std::swap(descriptor_log_, draft_log);
           std::swap(descriptor_file_, draft_file);
         }
       }
       delete draft_log;
       delete draft_file;
       env_->DeleteFile(draft);
     }
     #endif`,
  ),
];

export const EDITS = [
  ...identifyBuild,
  ...disableLookupCompaction,
  ...keepVersionsTogether,
  ...compactSplitsTogether,
  ...surviveWithdrawnCompaction,
  ...closeFilesOnExec,
  ...limitManifest,
];
