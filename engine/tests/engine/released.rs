//! Names all that the release 12b0a83 of this crate documents, so it compiles only as long as nothing of that is lost.
//!
//! `cargo semver-checks` cannot do this, because it does not follow re-exports into the crates of the layers. The lists were
//! made from rustdoc's JSON of that release. Never remove a name: if an item moves, leave a `pub use` at its old path.

// The release has disks of the operating system only there.
#![cfg(unix)]
#![allow(deprecated, unused_imports, reason = "items are only named")]

use engine::disk::MemDisk;
use engine::storage::Memory;
use engine::{buggify, database, disk, encoding, knob, locks, mvcc, node, probe, raft, sql, storage};

/// `module => item, ...;`
macro_rules! items {
    ($($($module:ident)::+ => $($item:ident),+;)+) => {
        $(use $($module)::+::{$($item as _),+};)+
    };
}

/// `Enum => Variant, Variant(field, ...), ...;`
macro_rules! variants {
    ($($enum:ty => $($variant:ident $(($($field:tt),+))?),+;)+) => {
        $(const _: fn(&$enum) = |value| {
            type Enum = $enum;
            $(let _ = matches!(value, Enum::$variant { $($($field: _,)+)? .. });)+
        };)+
    };
}

/// `Struct => field, ...;`
macro_rules! fields {
    ($($struct:ty => $($field:tt),+;)+) => {
        $(const _: fn(&$struct) = |value| {
            $(let _ = &value.$field;)+
        };)+
    };
}

/// `Type => method or constant, ...;`
macro_rules! methods {
    ($($type:ty => $($method:ident),+;)+) => {
        $(const _: fn() = || {
            $(let _ = <$type>::$method;)+
        };)+
    };
}

/// `Trait => method, ...;`
macro_rules! traits {
    ($($trait:path => $($method:ident),+;)+) => {
        $(const _: () = {
            fn _methods<T: $trait>() {
                $(let _ = <T as $trait>::$method;)+
            }
        };)+
    };
}

items! {
    engine => Database, buggify, database, disk, encoding, knob, locks, mvcc, node, probe, raft, sql, storage;
    buggify => Buggify, Site;
    database => Database, DatabaseOptions, Keys, Prepared, Session;
    disk => Disk, Error, ErrorKind, File, MemCounters, MemDisk, MemFile, MemLock, OsDisk, OsFile, OsLock, READ_TRIES;
    encoding => Error, keycode, value;
    encoding::keycode => deserialize, escape_into, prefix_range, serialize, serialize_into, unescape, unescape_into;
    encoding::value => Format, deserialize, serialize;
    knob => Knob, all;
    locks => Answer, Began, Entry, Key, Lock, Mode, Owner, Request, Table, Wanted;
    mvcc => Claims, Commit, Conflict, Cursor, Error, Isolation, Lent, Past, ROWS, Read, RowNumber, Savepoint, Scan,
        Snapshot, Store, TakePair, Time, Transaction, Txn, Version, View;
    node => Abort, Applied, Backlog, Command, Config, Decided, Done, Error, Freshness, GatewayOptions, Input, Job,
        Machine, NEXT_VERSION, Node, Outcome, Ready, Repair, Replica, VERSION, format, format_joining, protocol;
    node::protocol => Body, ClientId, LockMessage, Message, Reply, ReplyBody, Request, Routes, SnapshotMessage,
        next_transaction;
    probe => Probe, all, counts;
    raft => Append, Base, Entry, Envelope, Forgot, HardState, Index, Log, Lost, Members, Message, NodeId, Nonce,
        NotLeader, Opened, Options, Payload, Plan, Raft, Recovered, Refused, Role, Term, Timer, Unpersisted;
    sql => AsOf, Block, ColumnStatistics, Environment, Error, Failure, Kind, Limits, Locking, Options, Output,
        ParsedStatements, Plan, Prepared, SessionState, Setting, SqlState, Statement, Statistics, Step, VERSION,
        Variables, Write, algebra, execute, execute_with, executor, functions, parse, parse_all, parse_all_within,
        parse_within, schema, sequence, stored_table, types;
    sql::algebra => Access, Aggregate, AggregateCall, AggregateMethod, Binary, Expr, Is, Join, JoinKind, JoinMethod,
        KeyRange, Node, Quantifier, Recursive, RowLock, Scan, SetOperator, SortKey, Subquery, SubqueryKind, Unary, Wait;
    sql::executor => Batch, Clock, Context, DiskSpill, Profile, Rows, STEPS_PER_MILLISECOND, Settings, Spill, SpillFile,
        Tally, binary, collect, comparison, evaluate, open, truth, unary, values;
    sql::functions => AggregateFunction, AggregateResolved, Argument, Call, Function, MAX_TEXT, Registry, Resolved,
        Scalar, aggregate, common_type, is_aggregate, scalar, window;
    sql::functions::window => Edge, Exclude, Frame, Operands, Unit, Window, WindowFunction;
    sql::schema => Action, Check, Column, Deferral, Details, Event, Extras, ForeignKey, Identity, Index, IndexColumn,
        Materialized, Options, Row, RowKey, Table, Trigger, Unbuilt, keys, row;
    sql::schema::keys => KeyColumn, RowKey, bounded, decode, encode_into, equal_into, point, skip;
    sql::schema::row => Decoder, decode_value, encode, encode_into, integer_at;
    sql::sequence => State;
    sql::types => Column, DataType, Date, Dialect, Element, Interval, Jsonb, Label, Numeric, Record, SmolStr, Time,
        Timestamp, TimestampTz, Value, Zone, json, special, time;
    sql::types::json => Jsonb, validate;
    sql::types::special => Connective, Inet, Lexeme, Ltree, Node, Position, Special, Term, TimeTz, TsQuery, TsVector;
    sql::types::time => Date, Interval, Time, Timestamp, TimestampTz, Zone, round_micros;
    storage => AnyStorage, BTree, BTreeOptions, Batch, BitCask, BitCaskOptions, Block, Engine, Entry, Error, Flushing,
        KeyRange, Lent, Level, Memory, Packed, Pair, PoolUse, Replacement, Report, Status, Storage, Survey;
}

variants! {
    buggify::Site => SyncHardStateApart, FlushEarly, AskEarly, EndSession;
    disk::ErrorKind => NotFound, Locked, UnexpectedEof, Io, NoSpace, PowerLoss, Other(0);
    encoding::Error => Key(0), Value(0), Format(what, found, known);
    locks::Answer => Granted(0), Busy(0), Deadlock(0), Listed(0);
    locks::Mode => AccessShare, RowShare, RowExclusive, ShareUpdateExclusive, Share, ShareRowExclusive, Exclusive,
        AccessExclusive;
    locks::Request => Acquire(0), Keep(keep, locks, session), List;
    mvcc::Conflict => Write(key, version), Read(key, version), TooOld(watermark);
    mvcc::Error => ReadOnly, SnapshotTooOld(snapshot, watermark), Future(version, latest), TimeTooOld(watermark),
        Running, Storage(0);
    mvcc::Isolation => ReadCommitted, Snapshot, Serializable;
    mvcc::Read => Schema, Constraint, Data;
    node::Abort => Conflict(version, written), TooOld(watermark), Resolved, Superseded, Expired;
    node::Command => Commit(client, transaction, output, commit), Resolve(client, transaction), Collect(watermark),
        CommitAt(time, client, transaction, output, commit), Advance(time),
        CommitLocked(time, client, transaction, output, commit, existing, is_attempt), Sequence(0), Upgrade(version),
        Expire(horizon, records);
    node::Error => Storage(0), Forgot(0), StoreAheadOfLog(applied, last), TooOld(cluster, supported);
    node::Freshness => Kept, Empty;
    node::Input => Tick, Peer(0), Client(0), Done(0);
    node::Outcome => Committed(snapshot, version, output), Aborted(0);
    node::Repair => Nothing, StoreRebuilt(0), LogLost(0);
    node::protocol::Body => Connect, Disconnect, Execute(sql, params, transaction, begun, retry);
    node::protocol::Message => Raft(0), Propose(from, to, command), Locks(0), Snapshot(0), Version(from, to, version);
    node::protocol::ReplyBody => Connected(0), NotConnected, Executed(output, snapshot, committed), Failed(0),
        Redirected(0);
    raft::Message => PreVote(last_index, last_term), PreVoteGranted, Vote(last_index, last_term), VoteGranted,
        Append(0), AppendAccepted(matched, round, recovering),
        AppendRejected(prev_index, conflict_term, conflict_index, round, recovering), Commit(index, index_term),
        ReadIndex(token), ReadIndexResponse(token, index), NewerTerm, Compacted(index, index_term), HandOver(0),
        SuccessorVote(last_index, last_term);
    raft::Opened<MemDisk> => Whole(0, 1), Lost(0, 1);
    raft::Payload => Empty, Command(0), Reinstate(node, nonce), Members(0), Base(0);
    raft::Refused => NotLeader(0), Busy, InvalidPlan, InvalidSuccessor;
    raft::Role => Follower(leader), PreCandidate, Candidate, Leader;
    raft::Timer => Election, Heartbeat, Silence;
    sql::AsOf => Position(0), Time(0), Ago(0);
    sql::Failure => Sql(0), Storage(0);
    sql::Kind => Begin(read_only, isolation, as_of), Commit, Rollback, Savepoint(0), Release(0), RollbackTo(0),
        SetTransaction(read_only, isolation, session), Set(0), Query;
    sql::Locking => Off, ReadCommitted, On;
    sql::Output => Begin, Commit, Rollback, CreateTable, DropTable, Insert(count), Update(count), Delete(count),
        Select(columns, rows), Explain(text), Returning(write, count, columns, rows), CreateIndex, DropIndex,
        CreateView, DropView, AlterTable, Truncate, Analyze, Savepoint, Release, Set, LockTable, Merge(count),
        Define(tag);
    sql::Step => Done(0), Begin(isolation, read_only, as_of), Commit(0, 1), Query;
    sql::Write => Insert, Update, Delete;
    sql::algebra::AggregateMethod => Hash, Sorted;
    sql::algebra::Binary => Add, Subtract, Multiply, Divide, Remainder, Power, Concat, Equal, NotEqual, Less,
        LessOrEqual, Greater, GreaterOrEqual, Same, NotSame, And, Or;
    sql::algebra::Expr => Constant(0), Parameter(0), Column(0), Outer(level, column), Unary(0, 1), Binary(0, 1, 2),
        Is(expr, what, negated), In(expr, list, negated), Between(expr, low, high, negated),
        Like(expr, pattern, escape, insensitive, negated), Case(operand, branches, otherwise), Cast(0, 1), Call(0, 1),
        Subquery(0);
    sql::algebra::Is => Null, True, False, Unknown, Nan;
    sql::algebra::JoinKind => Inner, Left, Right, Full, Semi, Anti;
    sql::algebra::JoinMethod => NestedLoop, Lateral, Hash(keys, residual), Merge(keys, residual);
    sql::algebra::Node => Nothing(width), Values(rows, width), Rows(rows, width), Scan(0), Filter(input, predicate),
        Project(input, exprs), Join(0), Aggregate(0), Sort(input, keys, first), Number(input, partition),
        Window(input, calls), Expand(input, calls), Lock(input, keys, locks), Limit(input, offset, limit),
        Distinct(input), Set(operator, all, left, right), With(id, common, recursive, body), Common(id, width);
    sql::algebra::Quantifier => Any, All;
    sql::algebra::SetOperator => Union, Intersect, Except;
    sql::algebra::SubqueryKind => Scalar, Exists, In(row), Quantified(expr, op, quantifier);
    sql::algebra::Unary => Plus, Minus, Not, Factorial;
    sql::algebra::Wait => Block, Skip, Fail;
    sql::functions::AggregateFunction => CountRows, Count, Sum, Total, Avg, Min, Max, And, Or, Concat, Variance,
        VariancePopulation, Deviation, DeviationPopulation, Collect;
    sql::functions::Argument => Is(0), Any, Common, Array;
    sql::functions::Function => Coalesce, Scalar(0), Catalog(0, 1), Window(0), Routine(0);
    sql::functions::window::Edge => First, Preceding, Current, Following, Last;
    sql::functions::window::Exclude => Nothing, Row, Group, Ties;
    sql::functions::window::Unit => Rows, Range, Groups;
    sql::functions::window::WindowFunction => RowNumber, Rank, DenseRank, PercentRank, CumeDist, Ntile, Lag, Lead,
        FirstValue, LastValue, NthValue, Aggregate(0);
    sql::schema::Action => Refuse, Cascade, SetNull, SetDefault;
    sql::schema::Deferral => Never, InitiallyImmediate, InitiallyDeferred;
    sql::schema::Event => Insert, Delete, Update, Truncate;
    sql::schema::Identity => Always, ByDefault;
    sql::types::DataType => Boolean, Integer, Float, Text, Array(0), Int2, Int4, Real, Numeric, Char(0), Date, Time,
        Timestamp, TimestampTz, Interval, Uuid, Bytes, Json, Jsonb, Enum(0), Record, Oid, Letter, TsVector, TsQuery,
        Inet, Cidr, CiText, Xml, Ltree, TimeTz;
    sql::types::Dialect => Orrery, Postgres;
    sql::types::Element => Boolean, Integer, Float, Text, Int2, Int4, Real, Numeric, Char(0), Date, Time, Timestamp,
        TimestampTz, Interval, Uuid, Bytes, Json, Jsonb, Enum(0), Record, Oid, Letter, TsVector, TsQuery, Inet, Cidr,
        CiText, Xml, Ltree, TimeTz;
    sql::types::Jsonb => Null, Boolean(0), Number(0), String(0), Array(0), Object(0);
    sql::types::Value => Null, Boolean(0), Integer(0), Float(0), Text(0), Real(0), Date(0), Time(0), Timestamp(0),
        TimestampTz(0), Interval(0), Uuid(0), Numeric(0), Bytes(0), Json(0), Jsonb(0), Enum(0), Array(0), Record(0),
        Special(0);
    sql::types::special::Connective => Or, And, Phrase(0);
    sql::types::special::Node => Term(0), Not, Binary(0);
    sql::types::special::Special => TsVector(0), TsQuery(0), Inet(0), Cidr(0), CiText(0), Xml(0), Ltree(0), TimeTz(0);
    storage::AnyStorage<MemDisk> => Memory(0), BitCask(0), BTree(0);
    storage::Engine => BitCask, BTree;
    storage::Error => Disk(0), Corrupt(path, offset, reason), Unreadable(0), NotFormatted(path), Encoding(0),
        TooLarge(what, size, limit);
    storage::Replacement => Lru, Lru2, Clock, Arc;
}

fields! {
    database::DatabaseOptions => sync, history, statements, time, clock;
    disk::Error => operation, path, kind;
    disk::MemCounters => reads, writes, syncs, directory_syncs;
    encoding::value::Format => what, number;
    knob::Knob => name, default, least;
    locks::Entry => owner, lock, waited_ms, blockers;
    locks::Lock => key, end, mode;
    locks::Owner => link, session;
    locks::Wanted => keep, locks, at_once, known, began;
    mvcc::Commit => snapshot, writes, read_keys, read_ranges;
    mvcc::RowNumber => snapshot, count, transaction;
    node::Applied => client, transaction, outcome;
    node::Backlog => unanswered, queued;
    node::Config => id, peers, raft, gateway, flush_every, retention, buggify;
    node::Decided => client, transaction, fate;
    node::GatewayOptions => resend_ticks, idle_ticks, idle_lock_ticks, tick_ms, isolation, locking, dialect,
        max_commit_bytes, cached_statements, steps_at_once, statements, most;
    node::Ready => messages, replies, jobs, persisted, applied, hard_state, asked, answered;
    node::protocol::LockMessage => from, to;
    node::protocol::Reply => client, request, body;
    node::protocol::Request => client, connection, request, body;
    node::protocol::Routes => voters, observers, position, must_leave;
    node::protocol::SnapshotMessage => from, to, transfer, number;
    probe::Probe => name, file, line;
    raft::Append => prev_index, prev_term, entries, commit, round, matched;
    raft::Base => members, reinstated;
    raft::Entry => index, term, payload;
    raft::Envelope => from, to, term, message;
    raft::Forgot => acknowledged, last;
    raft::HardState => term, vote, recovering;
    raft::Members => voters, outgoing, plan;
    raft::NotLeader => leader;
    raft::Options => election_ticks, heartbeat_ticks, max_entries_per_append, max_bytes_per_append,
        max_inflight_entries;
    raft::Plan => voters, observers, priorities;
    raft::Recovered => hard_state, entries;
    raft::Unpersisted<'static> => hard_state, entries;
    sql::Block => txn;
    sql::ColumnStatistics => nulls, distinct, common, bounds;
    sql::Environment<'static> => functions, options, variables, spill, clock;
    sql::Error => state, message, position, hint;
    sql::Limits => length, depth;
    sql::Options => optimize, settings;
    sql::Setting => name, value, local;
    sql::Statistics => rows, columns;
    sql::algebra::Access => index, ranges, only;
    sql::algebra::Aggregate => input, groups, calls, method;
    sql::algebra::AggregateCall => function, args, distinct, filter;
    sql::algebra::Join => left, right, kind, on, method;
    sql::algebra::KeyRange => prefix, low, high;
    sql::algebra::Recursive => step, all;
    sql::algebra::RowLock => table, mode, wait;
    sql::algebra::Scan => table, alias, columns, access, reverse, filter;
    sql::algebra::SortKey => expr, descending, nulls_first;
    sql::algebra::Subquery => kind, plan, outer;
    sql::executor::Settings => memory, temporary, steps, timeout;
    sql::executor::Tally => starts, rows, time;
    sql::functions::AggregateResolved => function, arguments, result;
    sql::functions::Resolved => function, arguments, result;
    sql::functions::window::Frame => unit, edges, exclude;
    sql::functions::window::Operands<'static, u8> => partition, order, filter, offsets, key, bounds, args;
    sql::functions::window::Window => function, partition, order, frame;
    sql::schema::Check => name, condition;
    sql::schema::Column => name, datatype, max_length, nullable, default, missing, dropped, details;
    sql::schema::Details => digits, domain, identity;
    sql::schema::Extras => is_unlogged, view, generated, options, unbuilt, triggers;
    sql::schema::ForeignKey => name, columns, table, referenced, on_delete, on_update;
    sql::schema::Index => id, name, columns, unique, constraint;
    sql::schema::IndexColumn => column, descending;
    sql::schema::Materialized => query, shapes, is_populated;
    sql::schema::Options => deferral, is_unvalidated, matches_fully, restricts, is_partial, method, operator_classes,
        reversed_nulls, included, comment;
    sql::schema::Table => id, name, columns, primary_key, key_name, indexes, checks, foreign_keys, referenced_by,
        dialect, extras;
    sql::schema::Trigger => name, function, arguments, is_before, is_for_each_row, events, columns, condition,
        transition_tables, is_disabled, comment;
    sql::schema::Unbuilt => index, keys, condition;
    sql::schema::keys::KeyColumn => column, datatype, descending;
    sql::types::Column => name, datatype;
    sql::types::Date => 0;
    sql::types::Interval => months, days, micros;
    sql::types::Label => of, order, name;
    sql::types::Record => names, values;
    sql::types::Time => 0;
    sql::types::Timestamp => 0;
    sql::types::TimestampTz => micros, offset;
    sql::types::special::Lexeme => word, positions;
    sql::types::special::Position => 0;
    sql::types::special::Term => word, weights, is_prefix;
    sql::types::special::TimeTz => time, offset;
    storage::BTreeOptions => page_size, memory, replacement, log_bytes;
    storage::Batch => operations;
    storage::BitCaskOptions => compact_garbage_bytes, compact_garbage_percent, compact_on_open;
    storage::Entry<'static> => key, value;
    storage::Level => nodes, cells, used, each;
    storage::PoolUse => capacity, pages, dirty, hits, misses;
    storage::Report => engine, keys, size, disk_size, free_disk_size, pages;
    storage::Status => name, keys, size, disk_size, live_disk_size;
    storage::Survey => page_size, pages, free, long, levels, keys, size, log, pool, estimated;
}

methods! {
    buggify::Buggify => OFF, fires, new, seldom;
    database::Database<Memory> => add_function, in_memory, on, position, session;
    database::Database<storage::BitCask<MemDisk>> => on_disk;
    database::Prepared => execute, plan, statement;
    database::Session<Memory> => execute, in_transaction, prepare, run, take_notices;
    MemDisk => counters, new;
    disk::OsDisk => create, new;
    knob::Knob => set;
    locks::Lock => covers;
    locks::Mode => FOR_KEY_SHARE, FOR_NO_KEY_UPDATE, FOR_SHARE, FOR_UPDATE, conflicts_with;
    locks::Request => END;
    locks::Table => answers, at, has, has_waiters, holders, is_contested, is_empty, list, position, reach, step, steps;
    mvcc::Past => at;
    mvcc::Snapshot => has_schema_of;
    mvcc::Store<Memory> => applied, changed_since, collect, digest, get_meta, latest_version, maintain, move_watermark,
        new, position_at, snapshot_cursor, snapshot_get, snapshot_read, snapshot_scan, storage, storage_mut, time,
        uncollected, validate, watermark;
    mvcc::Txn => alone, has_writes, identified, in_the_past, into_commit, is_alone, is_read_only, isolation, moves, new,
        rollback_to, savepoint, set_modes, snapshot;
    mvcc::View<'static, Memory> => new;
    node::Command => decode, encode;
    node::Decided => digest;
    node::Job => client;
    node::Machine<Memory> => applied, apply, flush, load, maintain, new, outcome, records, store, version;
    node::Node<MemDisk, Memory> => backlog, cancel, change_members, close, connections, expire_outcomes,
        has_temporary_tables, id, is_recovering, limit_log, lock_steps, locks, machine, raft, ready, release_sequences,
        repaired, replica, serves_clients, sessions_of, share_statements, shut_down, step, support_next_version,
        take_notices, tell_time, transfer_leadership, waiting_for_read;
    node::protocol::LockMessage => fingerprint;
    node::protocol::Message => decode, encode, from, to;
    raft::Entry => size;
    raft::Log<MemDisk> => append, base_index, format, format_joining, into_lost, open, rewrite, set_aside, size, sync;
    raft::Lost<MemDisk> => begin, set_aside;
    raft::Members => contains, has_voter, is_settled, others;
    raft::Payload => command;
    raft::Raft => are_members_final, base_at, base_index, can_spare_one, change_members, commit_index, compact,
        drain_messages, entries, entry, expire, forget_timeouts, hard_state, id, is_recovering, lacks_state, last_index,
        last_term, leader, members, new, persisted, persisted_entries, propose, read, restore, role, set_lacks_state,
        step, take_messages, take_reads, term, term_at, tick, transfer_leadership, unneeded_index, unpersisted, vote,
        wanted_snapshot;
    raft::Recovered => base_index, members;
    sql::AsOf => time;
    sql::Block => abandon, check, control, fail, has_failed, into_parts, new, parts, variables;
    sql::Environment<'static> => context;
    sql::Error => at;
    sql::Failure => at;
    sql::ParsedStatements => parse;
    sql::Plan => columns, execute, is_valid, new, open;
    sql::SessionState => began, committed, fail, has_failed, lend, new, parts, roll_back, step, take_back, txn, txn_mut,
        variables;
    sql::SqlState => ACTIVE_TRANSACTION, AMBIGUOUS_COLUMN, AMBIGUOUS_FUNCTION, ASSERT_FAILURE, CARDINALITY_VIOLATION,
        CASE_NOT_FOUND, CHARACTER_NOT_IN_REPERTOIRE, CHECK_VIOLATION, CONNECTION_FAILURE, DATATYPE_MISMATCH,
        DATETIME_OVERFLOW, DEADLOCK_DETECTED, DEPENDENT_OBJECTS, DISK_FULL, DIVISION_BY_ZERO, DUPLICATE_ALIAS,
        DUPLICATE_COLUMN, DUPLICATE_FUNCTION, DUPLICATE_OBJECT, DUPLICATE_SCHEMA, DUPLICATE_TABLE, ERROR_IN_ASSIGNMENT,
        FEATURE_NOT_SUPPORTED, FOREIGN_KEY_VIOLATION, GENERATED_ALWAYS, GROUPING_ERROR, INSUFFICIENT_PRIVILEGE,
        INTERNAL_ERROR, INVALID_COLUMN_REFERENCE, INVALID_DATETIME_FORMAT, INVALID_ESCAPE_SEQUENCE, INVALID_FOREIGN_KEY,
        INVALID_FRAME_OFFSET, INVALID_FUNCTION_DEFINITION, INVALID_GRANT, INVALID_LIMIT, INVALID_LOGARITHM,
        INVALID_OBJECT_DEFINITION, INVALID_OFFSET, INVALID_PARAMETER_VALUE, INVALID_POWER, INVALID_RECURSION,
        INVALID_REGULAR_EXPRESSION, INVALID_SAVEPOINT, INVALID_SCHEMA_NAME, INVALID_TABLE_DEFINITION,
        INVALID_TEXT_REPRESENTATION, INVALID_XML_CONTENT, IN_FAILED_TRANSACTION, IO_ERROR, JSON_PATH_MISMATCH,
        LOCKS_FIRST, LOCK_NOT_AVAILABLE, NAME_TOO_LONG, NOT_NULL_VIOLATION, NO_ACTIVE_HANDLER, NO_ACTIVE_TRANSACTION,
        NO_DATA_FOUND, NO_RETURN, NULL_NOT_ALLOWED, NUMERIC_OUT_OF_RANGE, OBJECT_IN_USE,
        OBJECT_NOT_IN_PREREQUISITE_STATE, OUT_OF_MEMORY, PROGRAM_LIMIT_EXCEEDED, QUERY_CANCELED, RAISE_EXCEPTION,
        READ_ONLY_TRANSACTION, SEQUENCE_FIRST, SEQUENCE_LIMIT, SERIALIZATION_FAILURE, SNAPSHOT_TOO_OLD,
        STATEMENT_COMPLETION_UNKNOWN, STATEMENT_TOO_COMPLEX, STRING_TOO_LONG, SUBSTRING_ERROR, SYNTAX_ERROR,
        TOO_MANY_ROWS, TRANSACTION_ROLLBACK, TRIGGERED_DATA_CHANGE, UNDEFINED_COLUMN, UNDEFINED_FUNCTION,
        UNDEFINED_OBJECT, UNDEFINED_PARAMETER, UNDEFINED_TABLE, UNIQUE_VIOLATION, WINDOWING_ERROR, WRONG_OBJECT_TYPE,
        code;
    sql::Statement => as_of, is_read_only, kind;
    sql::Statistics => collect, get, remove;
    sql::Variables => control, limits, modes, new, options;
    sql::algebra::Access => all;
    sql::algebra::Expr => as_comparison, for_each_column, for_each_operand, for_each_operand_mut, has_effects,
        map_columns, shift_outer, walk, walk_mut;
    sql::algebra::KeyRange => all;
    sql::algebra::Node => for_each_common, for_each_expr, for_each_expr_mut, for_each_input, for_each_input_mut,
        for_each_outer_column, map_outer_columns, outer_commons, shift_outer, walk, walk_mut, width, width_of_join;
    sql::algebra::Scan => all;
    sql::algebra::Subquery => new;
    sql::executor::Batch => into_rows, is_empty, iter, len, new, push, row, size_of, truncate, width, with_capacity;
    sql::executor::Context<'static> => new, steps, with_cancellation, with_profile, with_read, with_settings,
        with_spill, without_data;
    sql::executor::Profile => has_clock, new, tally;
    sql::executor::Rows<'static> => collect, next_batch, width;
    sql::executor::Settings => UNLIMITED;
    sql::functions::Argument => BOOLEAN, FLOAT, INTEGER, TEXT;
    sql::functions::Function => call, is_strict, is_total, is_total_with, name;
    sql::functions::Registry => add, is_scalar, names, scalar;
    sql::functions::Scalar => name, new, with_nulls;
    sql::functions::window::WindowFunction => name, named;
    sql::schema::Column => new;
    sql::schema::Event => ALL, word;
    sql::schema::RowKey => as_bytes, from_value, number, of, to_value;
    sql::schema::Table => decode_row, index_entry, index_row_key, index_values, key_columns, new, options,
        parse_row_key, prefix, prefix_into, range, row_key, whole_range;
    sql::schema::row::Decoder => decode;
    sql::types::DataType => array, element, is_array, is_number, length, of_oid, oid;
    sql::types::Date => INFINITY, NEG_INFINITY, checked, is_finite, midnight, parse;
    sql::types::Interval => minus, negated, parse, plus, span;
    sql::types::Jsonb => heap_size, key_into, kind, parse;
    sql::types::Numeric => abs, ceil, divided_by, exp, exponent, fit, floor, from_f32, from_f64, gcd, heap_size, is_nan,
        key_into, ln, log, minus, negated, new, parse, plus, power, remainder, round, scale, signum, sqrt, times,
        to_f64, to_i64, trimmed, trunc, variance, whole_quotient;
    sql::types::Record => name;
    sql::types::Time => checked, parse;
    sql::types::Timestamp => INFINITY, NEG_INFINITY, checked, date, in_zone, is_finite, parse, time;
    sql::types::TimestampTz => checked, from_unix_millis, is_finite, local, new, parse, shown_in;
    sql::types::Value => cast, compare, datatype, float, parts, real, sort_order;
    sql::types::Zone => name, parse;
    sql::types::special::Inet => address, mask_length, network, new;
    sql::types::special::Ltree => as_str, labels;
    sql::types::special::Position => number, weight;
    sql::types::special::Special => datatype;
    sql::types::special::TsQuery => new, nodes;
    sql::types::special::TsVector => lexemes;
    storage::AnyStorage<MemDisk> => open, open_empty;
    storage::BTree<MemDisk> => open, open_empty, survey;
    storage::Batch => delete, is_empty, set;
    storage::BitCask<MemDisk> => compact, open, open_empty;
    storage::Block => before, is_empty, key, len, up_to, value;
    storage::Error => is_full, is_loss;
    storage::Level => fill_percent;
    Memory => new;
    storage::Packed => iter, pop, with_capacity;
    storage::Status => garbage_disk_size;
}

traits! {
    disk::Disk => create_dir, exists, free_space, list, lock, open, remove, rename, sync_dir;
    disk::File => is_empty, is_writing_back, len, read_ahead, read_at, set_len, sync, write_at, write_back;
    mvcc::Cursor => each, next;
    mvcc::Transaction => can_spill, cancelled, claims, cursor, delete, exists, fresh_row, get, meta, modes, note, notes,
        past, read, read_all, read_to, rely_on, rollback_to, savepoint, scan, schema, set, snapshot, storage, writer;
    sql::executor::Spill => create;
    sql::executor::SpillFile => read_at, write_at;
    storage::Storage => apply, apply_lent, close, compact_step, entries, find, find_last, flush, flushing, get,
        is_volatile, last_up_to, lend_last, room_to_spill, sample, scan, scan_keys, status;
}

/// A generic method can only be named with its types, which a call tells.
fn _generic_methods() {
    type Writes = Vec<(Vec<u8>, Option<Vec<u8>>)>;

    fn any<T>() -> T {
        unreachable!("this is only compiled")
    }

    let _ = database::Database::<Memory>::view::<u8>(any(), any::<fn(&database::Keys<'_>) -> _>());
    let _ = database::Database::<Memory>::update::<u8>(any(), any::<fn(&mut database::Keys<'_>) -> _>());
    let _ = database::Database::<storage::BitCask<disk::OsDisk>>::open(any::<String>());
    let _ = database::Database::<storage::BitCask<disk::OsDisk>>::open_with(any::<String>(), any());
    let _ = database::Database::<storage::AnyStorage<disk::OsDisk>>::open_any(any::<String>(), any(), any());
    let _ = database::Keys::<'static>::get(any(), any::<Vec<u8>>());
    let _ = database::Keys::<'static>::range::<Vec<u8>>(any(), any::<std::ops::RangeFull>());
    let _ = database::Keys::<'static>::prefix(any(), any::<Vec<u8>>());
    let _ = database::Keys::<'static>::set(any(), any::<Vec<u8>>(), any::<Vec<u8>>());
    let _ = database::Keys::<'static>::remove(any(), any::<Vec<u8>>());
    let _ = database::Prepared::new(any::<sql::Statement>());
    let _ = database::Session::<Memory>::query(any(), any(), any(), any::<fn(&[sql::types::Value]) -> _>());
    let _ = disk::Error::new(any(), any::<String>(), any());
    let _ = encoding::value::Format::serialize::<u8>(any(), any());
    let _ = encoding::value::Format::deserialize::<u8>(any(), any());
    let _ = locks::Lock::new(any::<locks::Key>(), any());
    let _ = mvcc::Store::<Memory>::commit_at(any(), any(), any(), any::<Writes>(), any::<Writes>());
    let _ = mvcc::Store::<Memory>::commit(any(), any(), any::<Writes>(), any::<Writes>());
    let _ = mvcc::Txn::advance::<Memory>(any(), any(), any());
    let _ = node::Job::run::<Memory>(any(), any(), any());
    let _ = node::Job::stream::<Memory>(any(), any(), any());
    let _ = node::Node::<MemDisk, Memory>::open(any(), any(), any(), any::<fn(_) -> _>());
    let _ = raft::Plan::of(any::<Vec<raft::NodeId>>());
    let _ = sql::Error::new(any(), any::<String>());
    let _ = sql::Error::unsupported(any::<String>());
    let _ = sql::Error::with_hint(any(), any::<String>());
    let _ = sql::executor::DiskSpill::<MemDisk>::open(any(), any::<String>());
    let _ = sql::functions::window::Window::operands::<u8>(any(), any());
    let _ = sql::schema::row::Decoder::new(any(), any::<std::iter::Empty<_>>());
    let _ = sql::types::special::Connective::phrase(any::<u16>());
    let _ = sql::types::special::TsVector::new(any::<Vec<_>>());
    let _ = storage::AnyStorage::<MemDisk>::unnoticed::<u8>(any(), any::<fn() -> u8>());
    let _ = storage::BTree::<MemDisk>::unnoticed::<u8>(any(), any::<fn() -> u8>());
    let _ = storage::Block::noted(any(), any::<fn(&storage::Block) -> u64>());
    let _ = storage::Engine::of(any::<&MemDisk>(), any());
    storage::Packed::push_with(any(), any::<fn(&mut Vec<u8>)>());
    let _ = storage::Report::of(any::<&Memory>());
}

fn _associated_types<D: disk::Disk>(_: D::File, _: D::Lock) {}

fn _macros() {
    engine::probe!("a program has probes of its own");
}
