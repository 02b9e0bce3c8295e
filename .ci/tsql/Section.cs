using System.Collections.Generic;
using System.IO;
using System.Text.RegularExpressions;
using Microsoft.SqlServer.TransactSql.ScriptDom;

// A Section is the text under one heading of a golden file.
class Section
{
    public string Title, Text;

    // Batches parses the text, with every outbox renamed to dbo.outbox.
    public IEnumerable<TSqlBatch> Batches()
    {
        var text = Text.Replace("[]]]]; -- ''", "[outbox").Replace("[]]]]; -- '", "[outbox");
        text = Regex.Replace(text, @"\[([^\]\n]|\]\])+\]\.(?=\[outbox)", "[dbo].");
        return ((TSqlScript)new TSql150Parser(true).Parse(new StringReader(text), out _)).Batches;
    }
}
