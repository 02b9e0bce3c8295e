using System;
using System.Collections.Generic;
using System.IO;
using System.Linq;
using System.Text.RegularExpressions;
using Microsoft.SqlServer.TransactSql.ScriptDom;

// Check reports the errors in the files that its arguments name.
static class Check
{
    // Each run must find these faults. "wrong" becomes a different word in each, which an error must name.
    static readonly string[] Faults = {
        "SELECT lane FROM outbox WHERE lane = @p1 wrong",
        "SELECT wrong FROM outbox",
        "SELECT lane FROM wrong",
        "SELECT lane FROM outbox WHERE lane = @wrong",
        "UPDATE r SET wrong = n.lane FROM OPENJSON(@p1) WITH (lane int) AS n JOIN outbox AS r ON r.lane = n.lane",
        "SELECT n.wrong FROM OPENJSON(@p1) WITH (lane int) AS n",
        "SELECT n.wrong FROM (VALUES (1)) AS n (lane)",
        "SELECT lane FROM outbox WITH (INDEX (wrong))",
        "INSERT INTO outbox (wrong) VALUES (1)",
        "EXEC outbox_cancel @wrong = 1",
        "CREATE OR ALTER PROCEDURE planted AS SELECT wrong FROM outbox",
        "GRANT UPDATE (wrong) ON OBJECT::outbox TO outbox_relay",

        // Forced seeks. No condition can be sought:
        "SELECT TOP (1) wrong.seq FROM outbox AS wrong WITH (FORCESEEK, INDEX (1)) ORDER BY wrong.lane",
        "SELECT 1 FROM outbox AS wrong WITH (FORCESEEK, INDEX (outbox_id)) WHERE wrong.lane = @p1",
        "SELECT 1 FROM outbox AS wrong WITH (FORCESEEK, INDEX (1)) WHERE wrong.lane = @p1 OR wrong.seq = @p2",
        "SELECT 1 FROM outbox AS wrong WITH (FORCESEEK, INDEX (1)) WHERE wrong.lane = wrong.replay",
        "SELECT 1 FROM outbox AS wrong WITH (FORCESEEK (1 (lane, seq))) WHERE wrong.lane = @p1",
        "SELECT 1 FROM outbox AS wrong WITH (FORCESEEK (1 (seq))) WHERE wrong.lane = @p1 AND wrong.seq = @p2",
        "SELECT 1 FROM outbox AS wrong WITH (FORCESEEK) WHERE wrong.lane = @p1",
        // A CHECK implies the condition:
        "SELECT 1 FROM outbox_meta AS wrong WITH (FORCESEEK, INDEX (1)) WHERE wrong.one = 1",
        "SELECT 1 FROM outbox AS wrong WITH (FORCESEEK, INDEX (1)) WHERE wrong.lane >= 0",
        "SELECT 1 FROM outbox_parked AS wrong WITH (FORCESEEK, INDEX (outbox_parked_blocked)) WHERE wrong.blocking BETWEEN 0 AND 1",
        // A constant satisfies the hint:
        "DELETE wrong FROM outbox_done AS d JOIN outbox AS wrong WITH (FORCESEEK, INDEX (1)) ON wrong.lane = @p1 AND wrong.seq = d.seq",
        "SELECT 1 FROM outbox_done AS d JOIN outbox AS wrong WITH (FORCESEEK, INDEX (1)) ON d.lane = wrong.lane AND d.seq = wrong.seq WHERE d.lane = @p1",
        "SELECT (SELECT TOP (1) 1 FROM outbox AS wrong WITH (FORCESEEK, INDEX (1)) WHERE wrong.lane = d.lane AND wrong.seq = d.seq) FROM outbox_done AS d WHERE d.lane = @p1",
        "SELECT 1 FROM outbox_done AS d JOIN outbox_parked AS wrong WITH (FORCESEEK (outbox_parked_blocked (blocking, lane))) " +
            "ON wrong.blocking = 1 AND wrong.lane = @p1 AND wrong.key_hash = d.key_hash",
        // A correlated aggregate:
        "SELECT (SELECT MAX(wrong.seq) FROM outbox AS wrong WITH (FORCESEEK, INDEX (1)) WHERE wrong.lane = l.lane) FROM outbox_lane AS l",
    };

    static int Main(string[] files)
    {
        var ours = files.SelectMany(Read).ToList();
        var planted = Faults.Select((text, i) => new Section { Title = $"fault {i}", Text = text.Replace("wrong", Word(i)) });
        var all = ours.Concat(planted).ToList();
        var parsed = all.Where(s => !SyntaxErrors(s).Any()).ToList();
        var errors = all.Except(parsed).SelectMany(SyntaxErrors).Concat(new Model().Resolve(parsed)).Concat(Seek.Errors(parsed)).Distinct().ToList();
        for (var i = 0; i < Faults.Length; i++)
        {
            var found = errors.RemoveAll(error => error.Contains(Word(i)));
            if (found == 0)
                errors.Add($"the check misses the fault in: {Faults[i]}");
        }
        errors.ForEach(Console.Error.WriteLine);
        Console.WriteLine($"T-SQL: {files.Length} files, {ours.Count} sections, {Faults.Length} planted faults, {errors.Count} errors");
        return errors.Count == 0 ? 0 : 1;
    }

    static string Word(int fault) => $"planted_{fault}_";

    // Read cuts a file before each heading.
    static IEnumerable<Section> Read(string file)
    {
        var line = 1;
        foreach (var text in Regex.Split(File.ReadAllText(file), @"(?<=\n)(?=-- .+ --\n)"))
        {
            yield return new Section { Title = $"{file}:{line}", Text = text };
            line += text.Count(c => c == '\n');
        }
    }

    // SyntaxErrors applies the grammars of SQL Server 2017 and 2019.
    static IEnumerable<string> SyntaxErrors(Section section)
    {
        foreach (var parser in new TSqlParser[] { new TSql140Parser(true), new TSql150Parser(true) })
        {
            parser.Parse(new StringReader(section.Text), out var errors);
            foreach (var e in errors)
                yield return $"{section.Title}+{e.Line - 1}: {e.Message}";
        }
    }
}
