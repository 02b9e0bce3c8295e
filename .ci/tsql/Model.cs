using System.Collections.Generic;
using System.Linq;
using System.Text.RegularExpressions;
using Microsoft.SqlServer.Dac.Model;
using Microsoft.SqlServer.TransactSql.ScriptDom;

// A Model resolves names. DacFx takes only definitions, so other statements become the bodies of procedures.
class Model
{
    // The model lacks the server's own views and procedures.
    static readonly Regex SystemObject = new Regex(@"\[sys\]\.|\[INFORMATION_SCHEMA\]\.|\[sp_(get|release)applock\]");

    // A binary collation makes the case of names count.
    static TSqlModel Empty() => new TSqlModel(SqlServerVersion.Sql150, new TSqlModelOptions { Collation = "Latin1_General_BIN2" });

    readonly TSqlModel model = Empty();
    TSqlModel scratch = Empty();
    readonly List<string> errors = new List<string>();

    // Resolve returns DacFx's errors and warnings.
    public IEnumerable<string> Resolve(List<Section> sections)
    {
        foreach (var role in new[] { "producer", "relay", "operator", "consumer" })
            model.AddObjects($"CREATE ROLE outbox_{role}");
        model.AddObjects("CREATE ROLE billing"); // the reader in the recorded grants
        model.AddObjects("CREATE ROLE warehouse"); // the subscriber
        var statements = sections.SelectMany(s => s.Batches()).SelectMany(b => b.Statements).ToList();
        var additions = statements.OfType<AlterTableAddTableElementStatement>().ToList();
        foreach (var section in sections)
        {
            foreach (var batch in section.Batches())
            {
                foreach (var table in batch.Statements.OfType<CreateTableStatement>())
                    AddColumns(table, additions);
                foreach (var definition in batch.Statements.Where(IsDefinition))
                    Add(section, Text(definition).Replace("CREATE OR ALTER", "CREATE"));
                Add(section, Procedure($"{section.Title}+{batch.StartLine - 1}", batch.Statements.Where(s => !IsDefinition(s))));
            }
        }
        return errors.Concat(model.Validate().Select(m => m.Message).Where(m => !SystemObject.IsMatch(m)));
    }

    // Add tries a definition on a scratch model first. An error such as an unknown variable ruins a model for good.
    void Add(Section section, string definition)
    {
        try
        {
            scratch.AddOrUpdateObjects(definition, "scratch", new TSqlObjectOptions());
        }
        catch (DacModelException e)
        {
            errors.Add($"{section.Title}: {e.Message}");
            scratch = Empty();
            return;
        }
        model.AddObjects(definition);
    }

    static bool IsDefinition(TSqlStatement s) =>
        s is CreateTableStatement || s is CreateSchemaStatement || s is GrantStatement ||
        s is ProcedureStatementBody || s is TriggerStatementBody ||
        s is CreateIndexStatement index && index.IndexOptions.All(o => o.OptionKind != IndexOptionKind.DropExisting);

    // AddColumns gives a table the columns that later steps add. A step may drop a column and add it again.
    static void AddColumns(CreateTableStatement table, List<AlterTableAddTableElementStatement> additions)
    {
        var added = additions.Where(a => Text(a.SchemaObjectName) == Text(table.SchemaObjectName)).SelectMany(a => a.Definition.ColumnDefinitions);
        foreach (var versions in added.GroupBy(c => c.ColumnIdentifier.Value))
        {
            var column = versions.Last();
            table.Definition.ColumnDefinitions.Add(new ColumnDefinition { ColumnIdentifier = column.ColumnIdentifier, DataType = column.DataType });
        }
    }

    // Procedure wraps statements, and declares the parameters that the driver would.
    static string Procedure(string name, IEnumerable<TSqlStatement> statements)
    {
        var body = string.Concat(statements.Select(s => Text(s) + ";\n"));
        var parameters = Regex.Matches(body, @"@p\d+\b").Select(m => m.Value + " nvarchar(max)").Distinct();
        return $"CREATE PROCEDURE [{name}] {string.Join(", ", parameters)} AS\n{body}RETURN";
    }

    static string Text(TSqlFragment fragment)
    {
        new Sql150ScriptGenerator().GenerateScript(fragment, out var text);
        return text;
    }
}
